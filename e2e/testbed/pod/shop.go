// The web tier of examples/shop, and its client.

package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"regexp"
	"strconv"

	"github.com/jackc/pgx/v5/pgconn"
	_ "github.com/jackc/pgx/v5/stdlib"
)

// The SQLSTATE of a query on a missing table.
const undefinedTable = "42P01"

// An id becomes part of a path.
var validID = regexp.MustCompile(`^[a-zA-Z0-9-]{1,100}$`)

// PUT /orders/ID stores a row, and PUT /files/ID stores a file. GET /orders/ and GET /files/ list the ids.
func serveShop(databaseAddress, filesAddress string) {
	// The pool keeps every default, as in most applications: a connection has no lifetime, and stays in use after an SQL error.
	pool, err := sql.Open("pgx", "postgres://app@"+databaseAddress+"/app")
	if err != nil {
		log.Fatal(err)
	}
	files := open("files", filesAddress)
	routes := http.NewServeMux()
	routes.HandleFunc("GET /healthz", func(http.ResponseWriter, *http.Request) {})
	routes.HandleFunc("GET /{$}", frontPage)
	route(routes, "orders", orders{pool}.request)
	route(routes, "files", func(_ context.Context, id string) (string, error) { return files(id) })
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

type orders struct{ pool *sql.DB }

// Answers as a store does. The first request creates the table.
func (o orders) request(ctx context.Context, id string) (string, error) {
	reply, err := o.query(ctx, id)
	if refusal, ok := errors.AsType[*pgconn.PgError](err); !ok || refusal.Code != undefinedTable {
		return reply, err
	}
	// Without the lock, one of two concurrent creations fails in spite of IF NOT EXISTS.
	if _, err := o.pool.ExecContext(ctx, "SELECT pg_advisory_xact_lock(1); CREATE TABLE IF NOT EXISTS writes (id text)"); err != nil {
		return "", err
	}
	return o.query(ctx, id)
}

func (o orders) query(ctx context.Context, id string) (reply string, err error) {
	if id == "" {
		err = o.pool.QueryRowContext(ctx, "SELECT coalesce(string_agg(id, ' '), '') FROM writes").Scan(&reply)
	} else {
		err = o.pool.QueryRowContext(ctx, "INSERT INTO writes VALUES ($1) RETURNING "+startAndTime, id).Scan(&reply)
	}
	return reply, err
}

func route(routes *http.ServeMux, name string, to func(ctx context.Context, id string) (string, error)) {
	forward := func(response http.ResponseWriter, request *http.Request) {
		id := request.PathValue("id")
		if id != "" && !validID.MatchString(id) {
			http.Error(response, "an id has up to 100 letters, digits and hyphens", http.StatusBadRequest)
			return
		}
		if reply, err := to(request.Context(), id); err != nil {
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
