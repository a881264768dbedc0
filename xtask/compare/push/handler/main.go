// The handler that receives the pushes of `cargo xtask compare`. It prints its URL, records the number in
// each payload, and answers at once. It verifies no signature, because it shares the cores with the senders.
package main

import (
	"bytes"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"sync"
)

// The first digits in a payload are the event's number. Events.java writes them.
const digits = 8

type arrivals struct {
	mutex      sync.Mutex
	numbers    []byte        // one line for each request, in the order of arrival
	added      chan struct{} // wakes the follower
	unfollowed chan struct{}
}

func (a *arrivals) record(response http.ResponseWriter, request *http.Request) {
	payload, err := io.ReadAll(request.Body)
	start := bytes.IndexAny(payload, "0123456789")
	if err != nil || start < 0 || start+digits > len(payload) {
		http.Error(response, "the body is incomplete, or has no event number", http.StatusBadRequest)
		return
	}
	a.mutex.Lock()
	defer a.mutex.Unlock()
	a.numbers = append(append(a.numbers, payload[start:start+digits]...), '\n')
	select {
	case a.added <- struct{}{}:
	default:
	}
	response.WriteHeader(http.StatusNoContent)
}

func (a *arrivals) count(response http.ResponseWriter, _ *http.Request) {
	a.mutex.Lock()
	defer a.mutex.Unlock()
	fmt.Fprint(response, len(a.numbers)/(digits+1))
}

// take answers with the recorded numbers, and discards them.
func (a *arrivals) take(response http.ResponseWriter, _ *http.Request) {
	a.mutex.Lock()
	defer a.mutex.Unlock()
	if _, err := response.Write(a.numbers); err != nil {
		log.Fatalf("cannot send the recorded numbers: %v", err)
	}
	a.numbers = a.numbers[:0]
}

// follow is like take, but also sends each further number at once, until unfollow is called.
func (a *arrivals) follow(response http.ResponseWriter, request *http.Request) {
	for {
		a.take(response, request)
		response.(http.Flusher).Flush()
		select {
		case <-a.added:
		case <-a.unfollowed:
			a.take(response, request)
			return
		}
	}
}

func (a *arrivals) unfollow(http.ResponseWriter, *http.Request) {
	a.unfollowed <- struct{}{}
}

func main() {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		log.Fatal(err)
	}
	received := arrivals{added: make(chan struct{}, 1), unfollowed: make(chan struct{})}
	http.HandleFunc("POST /events", received.record)
	http.HandleFunc("GET /count", received.count)
	http.HandleFunc("POST /take", received.take)
	http.HandleFunc("POST /follow", received.follow)
	http.HandleFunc("POST /unfollow", received.unfollow)
	fmt.Printf("http://%s\n", listener.Addr())
	log.Fatal(http.Serve(listener, nil))
}
