package auth

import (
	"fmt"

	"github.com/warrenmq/warren/broker/pattern"
)

// Access is what one wants to do with a resource.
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

// PermissionName is the one that permissions know: the default exchange has another there.
func (r Resource) PermissionName() string {
	if r.Exchange && r.Name == "" {
		return "amq.default"
	}
	return r.Name
}

func (r Resource) String() string {
	kind := "queue"
	if r.Exchange {
		kind = "exchange"
	}
	return fmt.Sprintf("%s '%s' in vhost '%s'", kind, r.PermissionName(), r.VHost)
}

// maxExpressions bounds the compiled expressions that are kept.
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

// grants matches a name with an expression. The empty one matches the empty name
// alone, and one that cannot be compiled matches nothing, as in RabbitMQ.
func (c *Checker) grants(expression, name string) bool {
	if expression == "" {
		return name == ""
	}
	p := c.compiled(expression)
	return p != nil && p.Match(name)
}

// compiled keeps patterns by their expressions, so that a changed permission counts at once.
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

// CheckExpression refuses what is no regular expression, as a permission's must be.
func CheckExpression(expression string) error {
	if _, err := pattern.Compile(expression); err != nil {
		return fmt.Errorf("%q is not a valid regular expression: %w", expression, err)
	}
	return nil
}
