// A file server, and a client that writes numbered files or rows.

package main

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// The variable WRITE_EVERY sets another time between two writes, such as 200ms.
func writeEvery(usual time.Duration) time.Duration {
	if pause, err := time.ParseDuration(os.Getenv("WRITE_EVERY")); err == nil {
		return pause
	}
	return usual
}

// The variable WAIT_FOR makes a client wait that long for each answer, such as 60s, and print each request that fails.
var waitFor, _ = time.ParseDuration(os.Getenv("WAIT_FOR"))

var writeTimeout = max(2*time.Second, waitFor)

// The server reads each file for a list, and a long story writes more than ten thousand files.
const listTimeout = 30 * time.Second

// With the variable ONE_FILE, the server appends each name to one file, so that the cost of a copy does not grow with the writes.
var hasOneFile = os.Getenv("ONE_FILE") != ""

// GET /NAME stores a name, and answers with the server's start and the time in Unix milliseconds. GET / lists the names.
func serveFiles(directory string) {
	started := time.Now().UnixMilli()
	log.Fatal(http.ListenAndServe(":8080", http.HandlerFunc(func(response http.ResponseWriter, request *http.Request) {
		name := strings.TrimPrefix(request.URL.Path, "/")
		if name == "" {
			listNames(response, directory)
		} else if err := storeName(directory, name); err != nil {
			http.Error(response, err.Error(), http.StatusInternalServerError)
		} else {
			fmt.Fprint(response, started, " ", time.Now().UnixMilli())
		}
	})))
}

func storeName(directory, name string) error {
	if !hasOneFile {
		return os.WriteFile(filepath.Join(directory, filepath.Base(name)), []byte(name), 0o640)
	}
	file, err := os.OpenFile(filepath.Join(directory, "names"), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o640)
	if err != nil {
		return err
	}
	_, err = file.WriteString(name + " ")
	return errors.Join(err, file.Close())
}

func listNames(to io.Writer, directory string) {
	files, _ := os.ReadDir(directory)
	for _, file := range files {
		content, _ := os.ReadFile(filepath.Join(directory, file.Name()))
		if hasOneFile && file.Name() == "names" {
			fmt.Fprint(to, string(content))
		} else if string(content) == file.Name() {
			fmt.Fprint(to, file.Name(), " ")
		}
	}
}

// A store takes writes. An empty id lists the ids of all writes instead.
type store func(id string) (string, error)

func open(kind, address string) store {
	if kind == "rows" {
		return (&database{address: address}).request
	}
	return func(id string) (string, error) {
		client := &http.Client{Timeout: writeTimeout}
		if waitFor > 0 {
			client.Transport = &http.Transport{DisableKeepAlives: true}
		}
		if id == "" {
			client.Timeout = listTimeout
		}
		reply := answer(client, "http://"+address+"/"+id)
		if body, isOK := strings.CutPrefix(reply, "200 "); isOK {
			return body, nil
		}
		return "", fmt.Errorf("%s", reply)
	}
}

// Prints each acknowledged write with the server's reply and the time.
func write(to store, pause func()) {
	prefix := fmt.Sprint(os.Getenv("HOSTNAME"), "-", time.Now().UnixMilli(), "-")
	lastError := ""
	for number := 0; ; number++ {
		id := fmt.Sprint(prefix, number)
		if reply, err := to(id); err == nil {
			fmt.Println("acknowledged", id, reply, time.Now().UnixMilli())
			lastError = ""
		} else if waitFor > 0 {
			fmt.Printf("unanswered %s %d %.200q\n", id, time.Now().UnixMilli(), err)
		} else if err.Error() != lastError {
			lastError = err.Error()
			log.Print(err)
		}
		pause()
	}
}

func list(from store) {
	ids, err := from("")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(ids)
}

// PostgreSQL's start and the time, in Unix milliseconds.
const startAndTime = "floor(extract(epoch FROM pg_postmaster_start_time()) * 1000) || ' ' || floor(extract(epoch FROM clock_timestamp()) * 1000)"

// A connection to PostgreSQL as the user app, without a password and with the simple query protocol.
type database struct {
	address    string
	connection net.Conn
	messages   *bufio.Reader
}

func (db *database) request(id string) (string, error) {
	query := "SELECT string_agg(id, ' ') FROM writes"
	if id != "" {
		query = "CREATE TABLE IF NOT EXISTS writes (id text); INSERT INTO writes VALUES ('" + id + "') RETURNING " + startAndTime
	}
	value, err := db.query(query)
	if err != nil && db.connection != nil {
		db.connection.Close()
		db.connection = nil
	}
	return value, err
}

func (db *database) query(query string) (string, error) {
	if db.connection == nil {
		connection, err := net.DialTimeout("tcp", db.address, writeTimeout)
		if err != nil {
			return "", err
		}
		db.connection, db.messages = connection, bufio.NewReader(connection)
		if _, err := db.exchange("", "\x00\x03\x00\x00user\x00app\x00database\x00app\x00\x00"); err != nil {
			return "", err
		}
	}
	return db.exchange("Q", query+"\x00")
}

func (db *database) send(kind, body string) error {
	_, err := db.connection.Write(append(binary.BigEndian.AppendUint32([]byte(kind), uint32(4+len(body))), body...))
	return err
}

// Sends a message, and returns the first column of the last row once the server is ready again.
func (db *database) exchange(kind, body string) (value string, err error) {
	db.connection.SetDeadline(time.Now().Add(writeTimeout))
	if err := db.send(kind, body); err != nil {
		return "", err
	}
	for {
		var header [5]byte
		if _, err := io.ReadFull(db.messages, header[:]); err != nil {
			return "", err
		}
		payload := make([]byte, min(binary.BigEndian.Uint32(header[1:])-4, 1<<26))
		if _, err := io.ReadFull(db.messages, payload); err != nil {
			return "", err
		}
		switch header[0] {
		case 'D':
			value = string(payload[6:])
		case 'E':
			return "", fmt.Errorf("%q", payload)
		case 'Z':
			return value, nil
		}
	}
}
