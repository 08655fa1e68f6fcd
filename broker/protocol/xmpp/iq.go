package xmpp

import (
	"context"

	"github.com/warrenmq/warren/broker/protocol/xmpp/stanza"
)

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
