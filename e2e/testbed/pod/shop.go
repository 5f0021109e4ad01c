// The web tier of examples/shop, and its client.

package main

import (
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"regexp"
	"strconv"
)

// An id becomes part of a query and of a path.
var validID = regexp.MustCompile(`^[a-zA-Z0-9-]{1,100}$`)

// PUT /orders/ID stores a row, and PUT /files/ID stores a file. GET /orders/ and GET /files/ list the ids.
func serveShop(databaseAddress, filesAddress string) {
	routes := http.NewServeMux()
	routes.HandleFunc("GET /healthz", func(http.ResponseWriter, *http.Request) {})
	routes.HandleFunc("GET /{$}", frontPage)
	route(routes, "orders", open("rows", databaseAddress))
	route(routes, "files", open("files", filesAddress))
	log.Print("the shop is open")
	log.Fatal(http.ListenAndServe(":8080", routes))
}

// A wrong TAX_RATE fails this page and no probe.
func frontPage(response http.ResponseWriter, _ *http.Request) {
	rate, err := strconv.ParseFloat(os.Getenv("TAX_RATE"), 64)
	if err != nil {
		http.Error(response, err.Error(), http.StatusInternalServerError)
		return
	}
	fmt.Fprintf(response, "prices include a tax of %g", rate)
}

func route(routes *http.ServeMux, name string, to store) {
	// The database has one connection. A request whose client has given up leaves the queue.
	turn := make(chan struct{}, 1)
	forward := func(response http.ResponseWriter, request *http.Request) {
		id := request.PathValue("id")
		if id != "" && !validID.MatchString(id) {
			http.Error(response, "an id has up to 100 letters, digits and hyphens", http.StatusBadRequest)
			return
		}
		select {
		case turn <- struct{}{}:
			defer func() { <-turn }()
		case <-request.Context().Done():
			http.Error(response, "the request was cancelled", http.StatusServiceUnavailable)
			return
		}
		if reply, err := to(id); err != nil {
			http.Error(response, err.Error(), http.StatusBadGateway)
		} else {
			fmt.Fprint(response, reply)
		}
	}
	routes.HandleFunc("PUT /"+name+"/{id}", forward)
	routes.HandleFunc("GET /"+name+"/{$}", forward)
}

// The store behind a URL of the web tier, such as http://HOST/orders/.
func openShop(client *http.Client, url string) store {
	return func(id string) (string, error) {
		method := http.MethodPut
		if id == "" {
			method = http.MethodGet
		}
		request, err := http.NewRequest(method, url+id, nil)
		if err != nil {
			return "", err
		}
		response, err := client.Do(request)
		if err != nil {
			return "", err
		}
		defer response.Body.Close()
		body, err := io.ReadAll(response.Body)
		if err == nil && response.StatusCode != http.StatusOK {
			return "", fmt.Errorf("%s: %s", response.Status, body)
		}
		return string(body), err
	}
}
