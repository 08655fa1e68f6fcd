// Command paho tests both paho libraries for Go, and reports in the line protocol of test/script.
// It is a separate module, so that the libraries stay out of Warren's go.mod.
//
// usage: paho ENDPOINTS
//
// ENDPOINTS is JSON; see mqttEndpoints in ../mqtt_test.go.
package main

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"time"
)

const timeout = 30 * time.Second

type message struct {
	topic, payload string
	qos            byte
	retain         bool
}

// options describe a connection.
type options struct {
	url, id    string
	tls        *tls.Config
	persistent bool
	will       string // topic of the will message
	inbox      chan message
}

// client is a connection made with either paho library. Its methods wait for the server's response and panic on failure.
type client interface {
	subscribe(filter string, qos byte)
	publish(message)
	disconnect()
}

type endpoints struct {
	MQTT, WebSocket    []string
	TLS, CA, Cert, Key string
}

func main() {
	var e endpoints
	if len(os.Args) != 2 || json.Unmarshal([]byte(os.Args[1]), &e) != nil {
		log.Fatal("usage: paho ENDPOINTS")
	}
	config := &tls.Config{ServerName: "localhost", RootCAs: x509.NewCertPool(), Certificates: []tls.Certificate{must(tls.LoadX509KeyPair(e.Cert, e.Key))}}
	config.RootCAs.AppendCertsFromPEM(must(os.ReadFile(e.CA)))
	status := 0
	for version, connect := range map[string]func(options) (client, bool){"3.1": connect3(3), "3.1.1": connect3(4), "5.0": connect5} {
		for name, run := range cases {
			if failure := attempt(run, &tester{endpoints: e, tls: config, library: connect}); failure != nil {
				fmt.Printf("FAIL %s_%s: %v\n", name, version, failure)
				status = 1
			} else {
				fmt.Printf("ok %s_%s\n", name, version)
			}
		}
	}
	os.Exit(status)
}

func attempt(run func(*tester), t *tester) (failure any) {
	defer func() { failure = recover() }()
	run(t)
	return nil
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func equal[T comparable](got, want T) {
	if got != want {
		panic(fmt.Sprintf("got %+v, want %+v", got, want))
	}
}
