package wire

import "testing"

func TestReplyTextsAreUTF8(t *testing.T) {
	e := Error{Code: PreconditionFailed, Text: "é 'a\xff'"}
	if got, want := e.ReplyText(), "PRECONDITION_FAILED - é 'aÿ'"; got != want {
		t.Errorf("%q, want %q", got, want)
	}
}

func TestOnlyMessageRoutingKeysMayBeInvalidUTF8(t *testing.T) {
	const bad = "a\xff"
	for m, accepted := range map[Method]bool{
		&BasicPublish{RoutingKey: bad}: true, &BasicDeliver{RoutingKey: bad}: true, &BasicGetOk{RoutingKey: bad}: true, &BasicReturn{RoutingKey: bad}: true,
		&BasicPublish{Exchange: bad}: false, &QueueBind{RoutingKey: bad}: false, &QueueDeclare{Queue: bad}: false,
		&ExchangeDeclare{Exchange: bad}: false, &BasicConsume{ConsumerTag: bad}: false,
	} {
		d := decoder{b: m.fields(coder{}).out}
		m.fields(coder{in: &d})
		if (d.err == nil) != accepted {
			t.Errorf("%#v: %v", m, d.err)
		}
	}
}
