package auth

import (
	"fmt"
	"strings"

	"github.com/warrenmq/warren/broker/pattern"
	"github.com/warrenmq/warren/internal/errcode"
)

// Access is a kind of permission: configure, write or read.
type Access string

const (
	Configure Access = "configure"
	Write     Access = "write"
	Read      Access = "read"
)

// Resource is a queue or an exchange.
type Resource struct {
	VHost, Name string
	Exchange    bool
}

// PermissionName returns the resource's name for permission checks. The default exchange is named amq.default.
func (r Resource) PermissionName() string {
	if r.Exchange && r.Name == "" {
		return "amq.default"
	}
	return r.Name
}

func (r Resource) String() string { return r.inErrors().String() }

func (r Resource) inErrors() errcode.Resource {
	if r.Exchange {
		return errcode.Exchange(r.VHost, r.PermissionName())
	}
	return errcode.Queue(r.VHost, r.Name)
}

// maxExpressions limits the cache of compiled expressions.
const maxExpressions = 4096

func (p *Permission) expression(a Access) string {
	switch a {
	case Configure:
		return p.Configure
	case Write:
		return p.Write
	default:
		return p.Read
	}
}

// grants reports whether expression matches name. As in RabbitMQ, an empty expression matches only the empty name. An invalid expression
// matches nothing.
func (c *Checker) grants(expression, name string) bool {
	if expression == "" {
		return name == ""
	}
	if expression == ".*" { // the usual permission; under a light load, it is checked for every publish
		return true
	}
	p := c.compiled(expression)
	return p != nil && p.Match(name)
}

// compiled returns the compiled expression, or nil if it is invalid. Results are cached by expression text, so they cannot go stale.
func (c *Checker) compiled(expression string) *pattern.Pattern {
	c.mu.Lock()
	defer c.mu.Unlock()
	if p, ok := c.patterns[expression]; ok {
		return p
	}
	if len(c.patterns) >= maxExpressions {
		clear(c.patterns)
	}
	p, err := pattern.Compile(expression)
	if err != nil {
		p = nil
	}
	c.patterns[expression] = p
	return p
}

// CheckExpression returns an error if expression is not a valid regular expression.
func CheckExpression(expression string) error {
	if _, err := pattern.Compile(expression); err != nil {
		return fmt.Errorf("%q is not a valid regular expression: %w", expression, err)
	}
	return nil
}

func (p *TopicPermission) expression(a Access) string {
	if a == Write {
		return p.Write
	}
	return p.Read
}

// expand replaces the variables in expression with the client's values, escaped as literals.
func expand(expression, user, vhost, clientID string) string {
	if !strings.Contains(expression, "{") {
		return expression
	}
	if clientID == "" { // not an MQTT client; leave {client_id} unexpanded, because replacing it with "" could allow more routing keys
		return FillExpression(expression, "{username}", user, "{vhost}", vhost)
	}
	return FillExpression(expression, "{username}", user, "{vhost}", vhost, "{client_id}", clientID)
}
