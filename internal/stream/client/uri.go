package client

import (
	"cmp"
	"errors"
	"strings"

	"github.com/warrenmq/warren/broker/amqpclient"
)

const (
	plainScheme = "rabbitmq-stream://"
	tlsScheme   = "rabbitmq-stream+tls://"
)

// IsURI reports whether s has a scheme of the stream protocol.
func IsURI(s string) bool {
	s = strings.ToLower(s)
	return strings.HasPrefix(s, plainScheme) || strings.HasPrefix(s, tlsScheme)
}

// ParseURI parses rabbitmq-stream[+tls]://user:password@host:port/vhost. Apart from the scheme and the default ports, the syntax is that
// of an AMQP URI. Errors never quote the password.
func ParseURI(s string) (amqpclient.URI, error) {
	if !IsURI(s) {
		return amqpclient.URI{}, errors.New("it must start with " + plainScheme + " or " + tlsScheme)
	}
	scheme, defaultPort := "amqp://", "5552"
	if strings.HasPrefix(strings.ToLower(s), tlsScheme) {
		scheme, defaultPort = "amqps://", "5551"
	}
	_, rest, _ := strings.Cut(s, "://")
	u, err := amqpclient.ParseClientURI(scheme+rest, "", false)
	if err != nil {
		return u, errors.New(strings.TrimPrefix(err.Error(), "invalid AMQP URI: "))
	}
	host, port := u.Endpoint()
	return u.WithEndpoint(host, cmp.Or(port, defaultPort), u.Secure()), nil
}

// Scheme returns the stream protocol's scheme for u, including "://".
func Scheme(u amqpclient.URI) string {
	if u.Secure() {
		return tlsScheme
	}
	return plainScheme
}
