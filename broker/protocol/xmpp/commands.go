package xmpp

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/protocol/xmpp/stanza"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/xslices"
)

const helpText = `Commands:
help
list [EXCHANGE]
exchange.declare EXCHANGE [-type TYPE] [-transient]
exchange.delete EXCHANGE
bind EXCHANGE JID [KEY]
unbind EXCHANGE JID [KEY]
Write a space in a name as \20 and a backslash as \5c.`

var errUsage = errorf("modify", "bad-request", "unknown command or wrong arguments. %s", helpText)

// handleCommand executes a command sent to the gateway's domain, and responds with the result.
func (c *conn) handleCommand(ctx context.Context, env *envelope, text string) error {
	if !c.cfg.Commanders.allows(env.from) {
		return errorf("auth", "forbidden", "%s may not send commands; an operator can add the address to xmpp.allow_commands", env.from.Bare())
	}
	if err := c.client.RequireLease(ctx); err != nil {
		return err
	}
	words := strings.Fields(text)
	result, err := c.runCommand(ctx, words)
	if err != nil {
		return err
	}
	if words[0] != "help" && words[0] != "list" {
		c.client.Logger().Info("XMPP command completed", "from", env.from, "command", strings.Join(words, " "))
	}
	c.send(env.response("chat").Add(stanza.NewText("", "body", result)))
	return nil
}

func (c *conn) runCommand(ctx context.Context, words []string) (result string, err error) {
	if len(words) == 0 {
		return "", errUsage
	}
	name, args := words[0], words[1:]
	if len(args) == 0 {
		switch name {
		case "help":
			return helpText, nil
		case "list":
			return c.listExchanges(), nil
		}
		return "", errUsage
	}
	exchange, err := parseName("exchange name", args[0])
	args = args[1:]
	switch {
	case err != nil:
		return "", err
	case name == "list" && len(args) == 0:
		return c.listSubscriptions(ctx, exchange)
	case name == "exchange.declare":
		return c.declareExchange(ctx, exchange, args)
	case name == "exchange.delete" && len(args) == 0:
		return c.deleteExchange(ctx, exchange)
	case (name == "bind" || name == "unbind") && (len(args) == 1 || len(args) == 2):
		return c.changeBinding(ctx, name == "bind", exchange, append(args, ""))
	}
	return "", errUsage
}

// visibleExchanges returns the exchanges on which the gateway's user has any permission.
func (c *conn) visibleExchanges() []*topology.Exchange {
	var all []*topology.Exchange
	c.view(func(t *topology.Topology) { all = t.Exchanges(c.cfg.VHost) })
	return xslices.Filter(all, func(x *topology.Exchange) bool {
		return x.Name != "" && c.client.Identity().CheckAnyAccess(auth.Resource{VHost: x.VHost, Name: x.Name, Exchange: true}) == nil
	})
}

func (c *conn) listExchanges() string {
	lines := xslices.Map(c.visibleExchanges(), func(x *topology.Exchange) string { return fmt.Sprintf("%s (%s)", c.address(x.Name, ""), x.Type) })
	return c.formatList("Exchanges", lines)
}

func (c *conn) listSubscriptions(ctx context.Context, exchange string) (string, error) {
	if err := c.client.CheckExchangeAccess(auth.Read, exchange); err != nil {
		return "", err
	}
	if err := c.session.CheckExchange(ctx, exchange); err != nil {
		return "", err
	}
	var lines []string
	for _, s := range c.subscriptionsOf(exchange) {
		if c.client.CheckQueueAccess(auth.Read, s.user.String()) == nil {
			lines = append(lines, fmt.Sprintf("%s %q", s.user, s.key))
		}
	}
	return c.formatList("Subscriptions", lines), nil
}

// formatList formats a list as text. If the list might not fit in a stanza, it is cut short and ends with "and N more".
func (c *conn) formatList(title string, lines []string) string {
	const escapedBytes = len("&amp;") // longest escape for one byte
	var text strings.Builder
	fmt.Fprintf(&text, "%s: %d", title, len(lines))
	for i, line := range lines {
		if (text.Len()+len(line))*escapedBytes > c.listBudget() {
			fmt.Fprintf(&text, "\nand %d more", len(lines)-i)
			break
		}
		text.WriteString("\n" + line)
	}
	return text.String()
}

// listBudget returns the size limit for a list in a response. It leaves space in the stanza for the addresses.
func (c *conn) listBudget() int { return c.cfg.MaxStanzaSize - MinStanzaSize/2 }

func (c *conn) declareExchange(ctx context.Context, name string, options []string) (string, error) {
	x := topology.Exchange{Name: name, Type: "fanout", Durable: true}
	for ; len(options) > 0; options = options[1:] {
		switch {
		case options[0] == "-transient":
			x.Durable = false
		case options[0] == "-type" && len(options) > 1 && len(options[1]) <= maxNameBytes:
			x.Type, options = options[1], options[1:]
		default:
			return "", errUsage
		}
	}
	_, err := c.session.DeclareExchange(ctx, x)
	return fmt.Sprintf("Declared %s (%s).", c.address(name, ""), x.Type), err
}

func (c *conn) deleteExchange(ctx context.Context, name string) (string, error) {
	subscriptions := c.subscriptionsOf(name)
	if err := c.session.DeleteExchange(ctx, name, false); err != nil {
		return "", err
	}
	var errs []error
	ended := make(map[stanza.JID]bool)
	for _, s := range subscriptions {
		if !ended[s.user] {
			ended[s.user] = true
			c.endSubscription(ctx, s.user, name)
			errs = append(errs, c.deleteIfUnbound(ctx, s.user))
			c.writer.AwaitRoom(ctx)
		}
	}
	return fmt.Sprintf("Deleted %s.", c.address(name, "")), errors.Join(errs...)
}

// changeBinding runs the bind or unbind command. The command's arguments are the JID and the routing key.
func (c *conn) changeBinding(ctx context.Context, add bool, exchange string, args []string) (string, error) {
	user, err := stanza.ParseJID(args[0])
	if err != nil {
		return "", errorf("modify", "jid-malformed", "%v", err)
	}
	user = user.Bare()
	if err := c.checkSender(user); err != nil {
		return "", err
	}
	key, err := parseName("routing key", args[1])
	if err != nil {
		return "", err
	}
	if !add {
		removed, err := c.unbind(ctx, user, exchange, func(bound string) bool { return bound == key })
		if err == nil && removed == 0 {
			err = errorf("cancel", "item-not-found", "%s is not bound to %s", user, c.address(exchange, key))
		}
		return fmt.Sprintf("Unbound %s from %s.", user, c.address(exchange, key)), err
	}
	if err := c.bind(ctx, user, exchange, key, nil); err != nil {
		return "", err
	}
	c.sendPresence("subscribe", exchange, user) // deliveries start when the user approves the presence subscription
	return fmt.Sprintf("Bound %s to %s.", user, c.address(exchange, key)), nil
}
