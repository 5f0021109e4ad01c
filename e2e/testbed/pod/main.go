// Pod is the program in the test images. Its first argument chooses its job:
//
//	pod pause            PID 1 of a pod: waits and reaps
//	pod serve FILE...    answers HTTP on port 8080 with the pod's name and the files' content
//	pod tick [stubborn]  prints the Unix time in milliseconds ten times a second; "stubborn" ignores SIGTERM
//	pod get              requests each URL on standard input, and prints a line with the status and the body
package main

import (
	"bufio"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"
)

func main() {
	if len(os.Args) < 2 {
		log.Fatal("usage: pod pause|serve|tick|get [ARGUMENTS]")
	}
	switch os.Args[1] {
	case "pause":
		pause()
	case "serve":
		serve(os.Args[2:])
	case "tick":
		tick(slices.Contains(os.Args, "stubborn"))
	case "get":
		get()
	default:
		log.Fatalf("unknown job %q", os.Args[1])
	}
}

func pause() {
	// The kernel reaps the children of a process that ignores SIGCHLD.
	signal.Ignore(syscall.SIGCHLD)
	stop := make(chan os.Signal, 1)
	signal.Notify(stop, syscall.SIGTERM, syscall.SIGINT)
	<-stop
}

func serve(files []string) {
	page := os.Getenv("HOSTNAME")
	for _, file := range files {
		content, err := os.ReadFile(file)
		if err != nil {
			log.Fatal(err)
		}
		page += " " + string(content)
	}
	log.Fatal(http.ListenAndServe(":8080", http.HandlerFunc(func(response http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(response, page)
	})))
}

func tick(stubborn bool) {
	if stubborn {
		signal.Ignore(syscall.SIGTERM)
	}
	for ; ; time.Sleep(100 * time.Millisecond) {
		fmt.Println(time.Now().UnixMilli())
	}
}

func get() {
	client := &http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
	for urls := bufio.NewScanner(os.Stdin); urls.Scan(); {
		fmt.Println(strings.ReplaceAll(answer(client, urls.Text()), "\n", " "))
	}
}

func answer(client *http.Client, url string) string {
	response, err := client.Get(url)
	if err != nil {
		return err.Error()
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		return err.Error()
	}
	return fmt.Sprintf("%d %s", response.StatusCode, body)
}
