package amqp10test

import "github.com/warrenmq/warren/broker/wire10"

// ManagementAttach returns the attach frame for one link of a management link pair.
func ManagementAttach(handle uint32, role wire10.Role) *wire10.Attach {
	a := &wire10.Attach{
		Name: "management", Handle: handle, Role: role, SenderSettleMode: wire10.SenderMixed, Source: &wire10.Source{}, Target: &wire10.Target{},
		Properties: wire10.Map{{Key: wire10.Symbol("paired"), Value: true}},
	}
	if role == wire10.Sender {
		a.Target.Address, a.InitialDeliveryCount = wire10.Some("/management"), wire10.Some[uint32](0)
	} else {
		a.Source.Address = wire10.Some("/management")
	}
	return a
}

// ManagementRequest returns an encoded management request.
func ManagementRequest(method, path string, body any) []byte {
	p := wire10.Properties{
		MessageID: wire10.AppendString(nil, "request"), Subject: wire10.AppendString(nil, method),
		To: wire10.AppendString(nil, path), ReplyTo: wire10.AppendString(nil, "$me"),
	}
	return wire10.AppendValue(wire10.AppendDescriptor(p.Append(nil), wire10.CodeValue), body)
}

// Management is a pair of links to the server's management address: one for requests and one for responses.
type Management struct {
	c                   *Client
	requests, responses uint32 // link handles
	received            uint32
}

// AttachManagement attaches a management link pair with these handles. It grants no credit.
func (c *Client) AttachManagement(requests, responses uint32) *Management {
	c.t.Helper()
	c.Send(c.Channel, ManagementAttach(requests, wire10.Sender))
	Expect[*wire10.Attach](c)
	Expect[*wire10.Flow](c)
	c.Send(c.Channel, ManagementAttach(responses, wire10.Receiver))
	Expect[*wire10.Attach](c)
	return &Management{c: c, requests: requests, responses: responses}
}

// Do sends a request and returns the response's status and body. It ignores flow frames.
func (m *Management) Do(method, path string, request any) (status string, body any) {
	c := m.c
	c.t.Helper()
	c.Credit(m.responses, m.received, 1)
	t := c.Transfer(m.requests)
	t.Settled = true
	c.Send(c.Channel, t, ManagementRequest(method, path, request))
	f := c.Next()
	for f.Body.Code() == new(wire10.Flow).Code() {
		f = c.Next()
	}
	m.received++
	sections, err := wire10.ScanMessage(f.Payload)
	if t, ok := f.Body.(*wire10.Transfer); !ok || t.Handle != m.responses || !t.Settled || err != nil {
		c.t.Fatalf("%s %s: got %v, error %v; want a response", method, path, f, err)
	}
	p, err := wire10.ParseProperties(sections.Properties)
	if err == nil {
		body, err = wire10.SectionValue(sections.Body).Decode()
	}
	if err != nil {
		c.t.Fatalf("%s %s: %v", method, path, err)
	}
	subject, _ := p.Subject.Text()
	return string(subject), body
}
