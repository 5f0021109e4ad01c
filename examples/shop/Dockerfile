# The web tier and the file server. The build context is e2e/testbed/pod.
FROM docker.io/library/golang:1.26 AS build
WORKDIR /sources
COPY *.go ./
RUN CGO_ENABLED=0 go build -o /pod *.go

FROM scratch
COPY --from=build /pod /pod
ENTRYPOINT ["/pod"]
