package bench

import (
	"errors"
	"fmt"
	"net/url"
	"strings"

	"github.com/warrenmq/warren/broker/amqpclient"
	streamclient "github.com/warrenmq/warren/internal/stream/client"
)

// endpoint is a parsed URL.
type endpoint struct {
	uri    amqpclient.URI
	stream bool // the URL selects the stream protocol
}

// parseEndpoint parses amqp[s]://user:password@host:port/vhost?parameters, or the same with a scheme of the stream protocol. Its errors
// never quote the password.
func parseEndpoint(raw string) (endpoint, error) {
	stream := streamclient.IsURI(raw)
	parse := func(s string) (amqpclient.URI, error) { return amqpclient.ParseClientURI(s, "", false) }
	if stream {
		parse = streamclient.ParseURI
	}
	uri, err := parse(raw)
	switch {
	case err != nil:
		return endpoint{}, err
	case uri.Local():
		return endpoint{}, errors.New("no host; use amqp://user:password@host:port/vhost")
	case strings.Contains(uri.Address(), ","):
		return endpoint{}, errors.New("several hosts in one URL; repeat the entire URL for each host")
	case uri.User() == "" && !uri.HasPassword():
		uri = uri.WithCredentials("guest", "guest")
	}
	return endpoint{uri, stream}, nil
}

// String returns the URL without the password.
func (e endpoint) String() string {
	scheme := "amqp://"
	if e.stream {
		scheme = streamclient.Scheme(e.uri)
	} else if e.uri.Secure() {
		scheme = "amqps://"
	}
	if e.uri.Ambiguous() {
		return scheme + e.uri.Address()
	}
	return fmt.Sprintf("%s%s@%s/%s", scheme, url.User(e.uri.User()), e.uri.Address(), url.PathEscape(e.uri.VHost()))
}
