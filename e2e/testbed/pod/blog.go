// A client of examples/blog, which uses the XML-RPC API of WordPress.

package main

import (
	"encoding/base64"
	"encoding/xml"
	"fmt"
	"html"
	"io"
	"log"
	"net/http"
	"os"
	"strings"
	"time"
)

const postEvery = 100 * time.Millisecond
const writesPerUpload = 20
const postsPerPage = 500

// blog/stamp.php puts MariaDB's start and the time into this header.
const stampHeader = "X-Write-Stamp"

type blog struct {
	client        http.Client
	url, password string
}

// A write is a post with the id as its title, or now and then an upload with the id as its name and content.
func openBlog(client *http.Client, url string) store {
	writer := blog{*client, strings.TrimSuffix(url, "/"), os.Getenv("WORDPRESS_PASSWORD")}
	if writer.password == "" {
		log.Fatal("set WORDPRESS_PASSWORD to the password of the user admin")
	}
	reader := writer
	reader.client.Timeout = listTimeout
	writes := 0
	return func(id string) (string, error) {
		if id == "" {
			return reader.list()
		}
		if writes++; writes%writesPerUpload == 0 {
			bits := member("bits", "base64", base64.StdEncoding.EncodeToString([]byte(id)))
			return writer.write("wp.uploadFile", text("name", id+".txt")+text("type", "text/plain")+bits)
		}
		return writer.write("wp.newPost", text("post_title", id)+text("post_content", "This is "+id+".")+text("post_status", "publish"))
	}
}

func (b blog) write(method, members string) (string, error) {
	_, stamp, err := b.call(method, members)
	if err == nil && stamp == "" {
		return "", fmt.Errorf("the reply to %s has no header %s", method, stampHeader)
	}
	return stamp, err
}

// An upload counts only if the database has its row and the web server has its file.
func (b blog) list() (string, error) {
	posts, err := b.titles("post", "publish")
	if err != nil {
		return "", err
	}
	uploads, err := b.titles("attachment", "inherit")
	if err != nil {
		return "", err
	}
	var ids []string
	for _, title := range posts {
		// The installation has written "Hello world!".
		if !strings.Contains(title, " ") {
			ids = append(ids, title)
		}
	}
	for _, name := range uploads {
		id := strings.TrimSuffix(name, ".txt")
		reply := answer(&b.client, b.url+"/wp-content/uploads/"+name)
		if reply == "200 "+id {
			ids = append(ids, id)
		} else if strings.HasPrefix(reply, "200 ") || strings.HasPrefix(reply, "404 ") {
			log.Printf("the file of the upload %s is missing or damaged", name)
		} else {
			return "", fmt.Errorf("failed to read %s: %.200q", name, reply)
		}
	}
	return strings.Join(ids, " "), nil
}

// The oldest come first, so that new posts do not shift the pages.
func (b blog) titles(kind, status string) (titles []string, err error) {
	filter := text("post_type", kind) + text("post_status", status) + text("orderby", "ID") + text("order", "ASC") +
		member("number", "int", postsPerPage)
	const fields = "<array><data><value><string>post_title</string></value></data></array>"
	for {
		page, _, err := b.call("wp.getPosts", filter+member("offset", "int", len(titles)), fields)
		if err != nil {
			return nil, err
		}
		for _, post := range page.Items {
			titles = append(titles, post.field("post_title"))
		}
		if len(page.Items) < postsPerPage {
			return titles, nil
		}
	}
}

// Each method takes the blog's number, the login and a struct. Returns the result and the stamp.
func (b blog) call(method, members string, more ...string) (*rpcValue, string, error) {
	values := []string{scalar("int", 1), scalar("string", "admin"), scalar("string", b.password), "<struct>" + members + "</struct>"}
	request := xml.Header + "<methodCall><methodName>" + method + "</methodName><params>"
	for _, value := range append(values, more...) {
		request += "<param><value>" + value + "</value></param>"
	}
	response, err := b.client.Post(b.url+"/xmlrpc.php", "text/xml", strings.NewReader(request+"</params></methodCall>"))
	if err != nil {
		return nil, "", err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		return nil, "", err
	}
	var reply struct {
		Result *rpcValue `xml:"params>param>value"`
		Fault  *rpcValue `xml:"fault>value"`
	}
	err = xml.Unmarshal(body, &reply)
	if reply.Fault != nil {
		return nil, "", fmt.Errorf("WordPress refused: %.200q", reply.Fault.field("faultString"))
	}
	if err != nil || reply.Result == nil || response.StatusCode != http.StatusOK {
		return nil, "", fmt.Errorf("%s: %.200q", response.Status, body)
	}
	return reply.Result, response.Header.Get(stampHeader), nil
}

// An array, or a struct of strings.
type rpcValue struct {
	Items   []rpcValue `xml:"array>data>value"`
	Members []struct {
		Name string `xml:"name"`
		Text string `xml:"value>string"`
	} `xml:"struct>member"`
}

func (v rpcValue) field(name string) string {
	for _, member := range v.Members {
		if member.Name == name {
			return member.Text
		}
	}
	return ""
}

func scalar(kind string, value any) string {
	return "<" + kind + ">" + html.EscapeString(fmt.Sprint(value)) + "</" + kind + ">"
}

func member(name, kind string, value any) string {
	return "<member><name>" + name + "</name><value>" + scalar(kind, value) + "</value></member>"
}

func text(name, value string) string { return member(name, "string", value) }
