package federation

import (
	"errors"
	"fmt"
	"time"

	"github.com/warrenmq/warren/broker/amqpclient"
	"github.com/warrenmq/warren/broker/forward"
	"github.com/warrenmq/warren/broker/topology"
)

// The components of federation's runtime parameters.
const (
	UpstreamComponent = topology.UpstreamComponent
	SetComponent      = "federation-upstream-set"
)

const (
	defaultPrefetch       = 1000
	defaultReconnectDelay = 5 * time.Second
	// minReconnectDelay is the lower bound for reconnect-delay. RabbitMQ allows 0 and then retries without a pause.
	minReconnectDelay = time.Second
	// maxReconnectSeconds is 100 years. Longer delays would overflow the backoff.
	maxReconnectSeconds = 100 * 365 * 24 * 60 * 60
	maxNameBytes        = 255
	// notSet marks an absent duration, because 0 is a valid message TTL.
	notSet = -1
)

// Upstream holds the effective settings of an upstream. They include defaults and any overrides from an upstream set.
type Upstream struct {
	Name           string
	URIs           []amqpclient.URI
	Prefetch       uint16
	ReconnectDelay time.Duration
	AckMode        forward.AckMode
	TrustUserID    bool
	MaxMessageRate float64 // messages per second for each link; 0: unlimited
	MaxByteRate    float64

	// For exchange links.
	Exchange         string // name of the upstream exchange; in a Link, it defaults to the local exchange's name
	MaxHops          int16
	ExpiresMs        int64 // or notSet
	MessageTTLMs     int64 // or notSet
	QueueType        string
	KeepsResources   bool // resource-cleanup-mode is "never"
	SingleConnection bool // channel-use-mode is "single"

	// For queue links.
	Queue       string // name of the upstream queue; in a Link, it defaults to the local queue's name
	ConsumerTag string
}

// ParseUpstream parses the value of a federation-upstream parameter. Values may be secret, so errors never quote them.
func ParseUpstream(name string, value any) (Upstream, error) {
	return new(Review).parseUpstream(name, value)
}

// ReviewParameter validates an upstream or an upstream set.
func ReviewParameter(x topology.Parameter) (r Review, err error) {
	if x.Component == SetComponent {
		_, err = r.parseSet(x.Name, x.Value)
	} else {
		_, err = r.parseUpstream(x.Name, x.Value)
	}
	return r, err
}

func (r *Review) parseUpstream(name string, value any) (Upstream, error) {
	u := Upstream{
		Name: name, Prefetch: defaultPrefetch, ReconnectDelay: defaultReconnectDelay,
		MaxHops: 1, ExpiresMs: notSet, MessageTTLMs: notSet, QueueType: "classic", ConsumerTag: "federation-link-" + name,
	}
	keys, ok := value.(map[string]any)
	if !ok {
		return u, fmt.Errorf("%s should be an object", name)
	}
	if list, isList := keys["uri"].([]any); keys["uri"] == nil || keys["uri"] == "" || (isList && len(list) == 0) {
		return u, fmt.Errorf("Key \"uri\" not found in %s", name) //lint:ignore ST1005 RabbitMQ's text
	}
	var err error
	if u.URIs, err = r.parseURIs(keys["uri"]); err != nil {
		return u, err
	}
	return u, r.apply(&u, keys, "uri")
}

func (r *Review) parseURIs(value any) (uris []amqpclient.URI, err error) {
	list, isList := value.([]any)
	if !isList {
		list = []any{value}
	}
	for _, item := range list {
		text, ok := item.(string)
		if !ok {
			return nil, errors.New("uri should be a string or a list of strings")
		}
		uri, err := amqpclient.ParseURI(text)
		if err != nil {
			return nil, amqpclient.ExplainURIList(text, err)
		}
		for _, warning := range uri.Warnings() {
			r.warn("uri: %s", warning)
		}
		r.NewSyntax = r.NewSyntax || uri.NewSyntax()
		uris = append(uris, uri)
	}
	return uris, nil
}

// member is an element of an upstream set.
type member struct {
	upstream  string
	overrides map[string]any
}

func (r *Review) parseSet(name string, value any) ([]member, error) {
	list, ok := value.([]any)
	if !ok {
		return nil, fmt.Errorf("%s should be a list of objects", name)
	}
	members := make([]member, 0, len(list))
	for _, item := range list {
		keys, _ := item.(map[string]any)
		upstream, ok := keys["upstream"].(string)
		if !ok {
			return nil, fmt.Errorf("each element of %s should be an object with the name of an upstream in the key \"upstream\"", name)
		}
		if err := r.apply(new(Upstream), keys, "upstream"); err != nil {
			return nil, err
		}
		members = append(members, member{upstream, keys})
	}
	return members, nil
}

// CheckSet validates the value of a federation-upstream-set parameter. The upstreams that it names need not exist.
func CheckSet(name string, value any) error {
	_, err := new(Review).parseSet(name, value)
	return err
}
