# The web tier and the file server. The build context is e2e/testbed.
FROM docker.io/library/golang:1.27 AS build
WORKDIR /sources
COPY go.mod go.sum ./
COPY pod pod
RUN CGO_ENABLED=0 go build -o /pod ./pod

FROM scratch
COPY --from=build /pod /pod
ENTRYPOINT ["/pod"]
