package xmpp

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/protocol/xmpp/stanza"
)

const (
	maxNameBytes = 255  // for queue names, exchange names and routing keys
	maxIDBytes   = 1024 // limit for a stanza ID, since the response echoes it
)

// envelope holds the stanza fields needed to build a response.
type envelope struct {
	name, kind, id string // the element name and the "type" and "id" attributes
	from, to       stanza.JID
}

// response returns a stanza that goes back to the sender.
func (e *envelope) response(kind string) *stanza.Element {
	return stanza.New("", e.name, "type", kind, "id", e.id, "from", e.to.String(), "to", e.from.String())
}

// handle processes one stanza. If processing fails, it sends a stanza error to the sender.
func (c *conn) handle(ctx context.Context, in input) {
	e := in.element
	env, err := c.parseEnvelope(e)
	switch {
	case err != nil:
		c.client.Logger().Debug("XMPP stanza ignored: it cannot be answered", "error", err)
		return
	case env.from.Domain == c.cfg.Domain: // the stanza is from the gateway itself, so responding could start a loop
		c.handleEcho(ctx, &env)
		return
	case env.name == "message" && env.kind == "error":
		c.handleBounce(&env)
	case in.refusal != nil:
		err = in.refusal
	case env.name == "message":
		err = c.handleMessage(ctx, &env, e)
	case env.name == "presence":
		err = c.handlePresence(ctx, &env, e)
	case env.name == "iq":
		err = c.handleIQ(ctx, &env, e)
	}
	if err != nil {
		c.countRefusal(&env, err)
		c.refuse(&env, err)
	}
}

func (c *conn) parseEnvelope(e *stanza.Element) (env envelope, err error) {
	if e == nil || e.Space != stanza.NSComponent {
		return env, errors.New("not a stanza")
	}
	env = envelope{name: e.Name, kind: e.Attr("type"), id: e.Attr("id")}
	if env.name != "message" && env.name != "presence" && env.name != "iq" {
		return env, errors.New("not a stanza")
	}
	if len(env.id) > maxIDBytes {
		env.id = ""
	}
	if env.from, err = stanza.ParseJID(e.Attr("from")); err != nil {
		return env, err
	}
	if env.to, err = stanza.ParseJID(e.Attr("to")); err == nil && env.to.Domain != c.cfg.Domain {
		err = fmt.Errorf("address %q is outside the gateway's domain", env.to)
	}
	return env, err
}

func (c *conn) handleMessage(ctx context.Context, env *envelope, e *stanza.Element) error {
	body := e.ChildText(stanza.NSComponent, "body")
	switch {
	case body == "":
		return nil // a typing notification, for example
	case env.to.Local == "":
		return c.handleCommand(ctx, env, body)
	}
	return c.publish(ctx, env, e, body)
}

// refuse sends a stanza error, unless the stanza was itself a response. Any goroutine may call it.
func (c *conn) refuse(env *envelope, err error) {
	c.client.Logger().Debug("XMPP stanza refused", "from", env.from, "to", env.to, "error", err)
	if env.kind != "error" && env.kind != "result" {
		c.send(env.response("error").Add(toStanzaError(err).Element()))
	}
}

// countRefusal counts a refusal by the broker. Stanza errors are left out, because anyone on the XMPP network can cause them.
func (c *conn) countRefusal(env *envelope, err error) {
	switch _, isStanzaError := errors.AsType[*stanza.Error](err); {
	case isStanzaError:
	case env.name == "message":
		c.client.CountRefusedPublish(err, 1)
	default:
		c.client.CountRefusedRequest(err)
	}
}

func toStanzaError(err error) *stanza.Error {
	if e, ok := errors.AsType[*stanza.Error](err); ok {
		return e
	}
	e := core.Classify(err)
	switch e.Kind {
	case core.AccessRefused:
		return errorf("auth", "forbidden", "%s", e.Text)
	case core.NotFound:
		return errorf("cancel", "item-not-found", "%s", e.Text)
	case core.ResourceLocked:
		return errorf("cancel", "conflict", "%s", e.Text)
	case core.ResourceError:
		return errorf("wait", "resource-constraint", "%s", e.Text)
	case core.NotAllowed, core.NotImplemented:
		return errorf("cancel", "not-allowed", "%s", e.Text)
	case core.PreconditionFailed:
		return errorf("modify", "not-acceptable", "%s", e.Text)
	}
	return errorf("wait", "internal-server-error", "the broker could not complete the request; try again later")
}

func errorf(kind, condition, format string, args ...any) *stanza.Error {
	return &stanza.Error{Type: kind, Condition: condition, Text: fmt.Sprintf(format, args...)}
}

func (c *conn) checkSender(j stanza.JID) error {
	if j.Domain == c.cfg.Domain || !c.cfg.Senders.allows(j) {
		return errorf("auth", "forbidden", "%s may not use this gateway; an operator can add the address to xmpp.allow_senders", j.Bare())
	}
	return nil
}

// address returns the JID for an exchange and routing key. The JID of the default exchange has no localpart.
func (c *conn) address(exchange, key string) stanza.JID {
	return stanza.JID{Local: stanza.EscapeLocal(exchange), Domain: c.cfg.Domain, Resource: stanza.EscapeResource(key)}
}

// parseAddress returns the exchange and routing key that a JID stands for. It accepts only the escaping that EscapeLocal produces, because
// each spelling of the same exchange would appear as a separate contact in the user's roster.
func parseAddress(j stanza.JID) (exchange, key string, err error) {
	if exchange, err = parseName("exchange name", j.Local); err != nil {
		return "", "", err
	}
	if escaped := stanza.EscapeLocal(exchange); escaped != j.Local {
		return "", "", errorf("modify", "jid-malformed", "write this exchange's address as %s@%s", escaped, j.Domain)
	}
	key, err = parseName("routing key", j.Resource)
	return exchange, key, err
}

func parseName(what, escaped string) (string, error) {
	name := stanza.Unescape(escaped)
	if len(name) > maxNameBytes || !utf8.ValidString(name) || strings.ContainsFunc(name, unicode.IsControl) {
		return "", errorf("modify", "not-acceptable", "invalid %s %.64q; use at most %d bytes of UTF-8 without control characters", what, name, maxNameBytes)
	}
	return name, nil
}

// The namespaces of service discovery (XEP-0030).
const (
	nsDiscoInfo  = "http://jabber.org/protocol/disco#info"
	nsDiscoItems = "http://jabber.org/protocol/disco#items"
)

func (c *conn) handleIQ(ctx context.Context, env *envelope, e *stanza.Element) error {
	if env.kind == "result" || env.kind == "error" {
		return nil
	}
	if err := c.checkSender(env.from); err != nil && !c.cfg.Commanders.allows(env.from) {
		return err
	}
	isQuery := env.kind == "get" && len(e.Children) == 1 && e.Children[0].Name == "query"
	if !isQuery || (e.Children[0].Space != nsDiscoInfo && e.Children[0].Space != nsDiscoItems) {
		return errorf("cancel", "feature-not-implemented", "the gateway answers only service discovery queries")
	}
	query := e.Children[0]
	if query.Attr("node") != "" {
		return errorf("cancel", "item-not-found", "the gateway has no discovery nodes")
	}
	exchange, _, err := parseAddress(env.to)
	if err != nil {
		return err
	}
	if exchange == "" {
		err = c.client.RequireLease(ctx)
	} else {
		err = c.session.CheckExchange(ctx, exchange)
	}
	if err != nil {
		return err
	}
	result := stanza.New(query.Space, "query")
	if query.Space == nsDiscoInfo {
		addInfo(result, exchange)
	} else if exchange == "" {
		c.addItems(result)
	}
	c.send(env.response("result").Add(result))
	return nil
}

func addInfo(result *stanza.Element, exchange string) {
	if exchange == "" {
		result.Add(stanza.New("", "identity", "category", "component", "type", "generic", "name", "Warren"))
	} else {
		result.Add(stanza.New("", "identity", "category", "client", "type", "bot", "name", exchange))
	}
	for _, feature := range []string{nsDiscoInfo, nsDiscoItems, nsReceipts} {
		result.Add(stanza.New("", "feature", "var", feature))
	}
}

// addItems adds the visible exchanges to a service discovery response, as many as fit in a stanza.
func (c *conn) addItems(result *stanza.Element) {
	size := 0
	for _, x := range c.visibleExchanges() {
		item := stanza.New("", "item", "jid", c.address(x.Name, "").String(), "name", x.Name)
		size += len(item.Append(nil))
		if size > c.listBudget() {
			return
		}
		result.Add(item)
	}
}
