// Pod is the program in the test images. Its first argument chooses its job:
//
//	pod pause            PID 1 of a pod: waits and reaps
//	pod serve FILE...    answers HTTP on port 8080 with the pod's name and the files' content
//	pod count            answers GET /HOST on port 8080 with the next value of a counter in the Redis at HOST
//	pod tick [stubborn]  prints the Unix time in milliseconds ten times a second; "stubborn" ignores SIGTERM
//	pod lines            prints the numbers from 0, a thousand a second
//	pod get              requests each URL on standard input, and prints a line with the status and the body
//	pod load DNS HOST T  fills the cache of DNS and prints a line; requests HOST at the interval T until standard input ends; prints JSON
//	pod files DIRECTORY  stores a file for each request on port 8080
//	pod write KIND ADDR  writes "files" or "rows" twenty times a second, and prints each acknowledged write
//	pod list KIND ADDR   prints the ids of the stored writes
//	pod shop DB FILES    answers on port 8080 as the web tier of examples/shop, with the stores at these two addresses
//	pod train DIR STEPS  counts steps, and resumes from the checkpoint in DIR
//
// Instead of KIND ADDR, write and list also take "shop URL [DNS]": a store of the web tier, whose name the server DNS resolves.
// "blog URL [DNS]" is the WordPress of examples/blog, which gets ten writes a second. WORDPRESS_PASSWORD has the password of its admin.
// With IS_INIT=true, each job fails unless it is process 1, as s6-overlay does.
package main

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"os/signal"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"
)

func main() {
	if len(os.Args) < 2 {
		log.Fatal("usage: pod pause|serve|count|tick|lines|get|load|files|write|list|shop|train [ARGUMENTS]")
	}
	if os.Getenv("IS_INIT") == "true" && os.Getpid() != 1 {
		log.Fatal("this program must be process 1")
	}
	switch os.Args[1] {
	case "pause":
		pause()
	case "serve":
		serve(os.Args[2:])
	case "count":
		log.Fatal(http.ListenAndServe(":8080", http.HandlerFunc(count)))
	case "tick":
		tick(slices.Contains(os.Args, "stubborn"))
	case "lines":
		lines()
	case "get":
		get()
	case "load":
		interval, err := time.ParseDuration(os.Args[4])
		if err != nil {
			log.Fatal(err)
		}
		load(os.Args[2], os.Args[3], interval)
	case "files":
		serveFiles(os.Args[2])
	case "write":
		write(chosenStore(os.Args[2:]), chosenPause(os.Args[2]))
	case "list":
		list(chosenStore(os.Args[2:]))
	case "shop":
		serveShop(os.Args[2], os.Args[3])
	case "train":
		steps, err := strconv.Atoi(os.Args[3])
		if err != nil {
			log.Fatal(err)
		}
		train(os.Args[2], steps)
	default:
		log.Fatalf("unknown job %q", os.Args[1])
	}
}

func chosenStore(arguments []string) store {
	switch arguments[0] {
	case "shop", "blog":
		client := &http.Client{Timeout: 3 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
		if len(arguments) > 2 {
			client = clientOf(resolverAt(arguments[2]))
		}
		client.Timeout = max(client.Timeout, waitFor)
		if arguments[0] == "shop" {
			return openShop(client, arguments[1])
		}
		return openBlog(client, arguments[1])
	}
	return open(arguments[0], arguments[1])
}

// Returns the wait between two writes. A post takes a good part of its interval, so a ticker keeps the rate.
func chosenPause(kind string) func() {
	if kind == "blog" {
		ticks := time.Tick(writeEvery(postEvery))
		return func() { <-ticks }
	}
	return func() { time.Sleep(writeEvery(50 * time.Millisecond)) }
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

func count(response http.ResponseWriter, request *http.Request) {
	reply, err := increment(strings.TrimPrefix(request.URL.Path, "/"))
	if err != nil {
		http.Error(response, err.Error(), http.StatusBadGateway)
		return
	}
	fmt.Fprint(response, strings.Trim(reply, ":\r\n"))
}

// Opens a new connection, and does not retry.
func increment(host string) (string, error) {
	redis, err := net.DialTimeout("tcp", host+":6379", 4*time.Second)
	if err != nil {
		return "", err
	}
	defer redis.Close()
	redis.SetDeadline(time.Now().Add(4 * time.Second))
	fmt.Fprint(redis, "INCR visits\r\n")
	return bufio.NewReader(redis).ReadString('\n')
}

func tick(stubborn bool) {
	if stubborn {
		signal.Ignore(syscall.SIGTERM)
	}
	for ; ; time.Sleep(100 * time.Millisecond) {
		fmt.Println(time.Now().UnixMilli())
	}
}

func lines() {
	for number, began := 0, time.Now(); ; number++ {
		if number%20 == 0 {
			time.Sleep(time.Until(began.Add(time.Duration(number) * time.Millisecond)))
		}
		fmt.Println(number)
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

func resolverAt(server string) *net.Resolver {
	var dialer net.Dialer
	return &net.Resolver{PreferGo: true, Dial: func(ctx context.Context, network, _ string) (net.Conn, error) {
		return dialer.DialContext(ctx, network, server+":53")
	}}
}

// Each request resolves the name, opens a connection to the first address only, and is not retried.
func clientOf(resolver *net.Resolver) *http.Client {
	var dialer net.Dialer
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
		defer cancel()
		host, port, _ := strings.Cut(address, ":")
		addresses, err := resolver.LookupIP(ctx, "ip4", host+".")
		if err != nil {
			return nil, err
		}
		return dialer.DialContext(ctx, network, addresses[0].String()+":"+port)
	}
	return &http.Client{Timeout: 3 * time.Second, Transport: &http.Transport{DisableKeepAlives: true, DialContext: dial}}
}

func load(server, host string, interval time.Duration) {
	resolver := resolverAt(server)
	client := clientOf(resolver)
	if _, err := resolver.LookupIP(context.Background(), "ip4", host+"."); err != nil {
		log.Fatal(err)
	}
	fmt.Println()
	input, stop := context.WithCancel(context.Background())
	go func() {
		io.Copy(io.Discard, os.Stdin)
		stop()
	}()

	var summary struct {
		Requests     int     `json:"requests"`
		Failed       int     `json:"failed"`
		ServerErrors int     `json:"server_errors"`
		FirstFailed  float64 `json:"first_failed_s"`
		LastFailed   float64 `json:"last_failed_s"`
		LastError    string  `json:"last_error,omitempty"`
	}
	var lock sync.Mutex
	var requests sync.WaitGroup
	for began := time.Now(); input.Err() == nil; summary.Requests++ {
		due := time.Duration(summary.Requests) * interval
		time.Sleep(time.Until(began.Add(due)))
		requests.Go(func() {
			if result := answer(client, "http://"+host+"/"); !strings.HasPrefix(result, "200 ") {
				lock.Lock()
				defer lock.Unlock()
				if summary.Failed == 0 || due.Seconds() < summary.FirstFailed {
					summary.FirstFailed = due.Seconds()
				}
				if strings.HasPrefix(result, "500 ") {
					summary.ServerErrors++
				}
				summary.Failed++
				summary.LastFailed, summary.LastError = max(summary.LastFailed, due.Seconds()), result
			}
		})
	}
	requests.Wait()
	json.NewEncoder(os.Stdout).Encode(summary)
}
