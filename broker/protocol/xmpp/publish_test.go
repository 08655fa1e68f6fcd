package xmpp

import (
	"errors"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/wire"
)

func TestMessageIsPublishedAndAReceiptFollowsTheCommit(t *testing.T) {
	run(t, func(r *rig) {
		r.declare("q", "amq.direct", "a b/é")
		r.HoldConfirms()
		s := r.connect()
		s.send(`<message id='7' from='%s/pc' to='amq.direct@gw/a b/\c3\a9'><body>1 &lt; 2</body><request xmlns='urn:xmpp:receipts'/></message>`, alice)
		s.expect()
		r.ReleaseConfirms(nil, 1)
		s.expect("to='" + alice + "/pc'|<received xmlns='urn:xmpp:receipts' id='7'/>")
		s.send(`<message from='%s' to='amq.direct@gw/a b/é'><body>AP8=</body><base64 xmlns='%s'/></message>`, alice, nsWarren)
		s.send(`<message from='%s' to='amq.direct@gw/a b/é'><composing xmlns='x'/></message>`, alice)
		s.send(`<message type='error' from='%s' to='amq.direct@gw/a b/é'><body>x</body></message>`, alice)
		r.ReleaseConfirms(nil, 2)
		s.expect()
		r.expectQueue("q", 2, 0)
		for _, want := range [][2]string{{"1 < 2", "text/plain"}, {"\x00\xff", "application/octet-stream"}} {
			d, _, _, _, err := r.Get(r.t.Context(), r.Queue("/", "q").ID, true)
			p := must(wire.ParseProperties(must(d, err).Message.Properties))
			if string(d.Message.Body) != want[0] || p.ContentType != want[1] || p.DeliveryMode != 2 || !strings.HasPrefix(p.Headers[senderHeader].(string), alice) {
				r.t.Errorf("got %q with %+v, want %q", d.Message.Body, p, want)
			}
		}
	})
}

func TestRefusedMessagesGetStanzaErrors(t *testing.T) {
	run(t, func(r *rig) {
		r.declare("q", "amq.fanout", "")
		r.Topic = &auth.TopicPermission{Write: "^public$"}
		r.Allow(".*", `^(amq\.(fanout|direct|topic)|missing)$`, ".*")
		s := r.connect()
		for _, c := range [][4]string{
			{"eve@example.com", "amq.fanout@gw", "x", "<forbidden|xmpp.allow_senders"},
			{alice, "amq.headers@gw", "x", "<forbidden|write access to exchange"},
			{alice, "amq.topic@gw/private", "x", "<forbidden|topic 'private'"},
			{alice, "missing@gw", "x", "<item-not-found"},
			{alice, "amq.direct@gw/unbound", "x", "<recipient-unavailable"},
			{alice, `\61mq.fanout@gw`, "x", "<jid-malformed|amq.fanout@gw"},
			{alice, `\0a@gw/q`, "x", "<not-acceptable"},
			{alice, "amq.fanout@gw/" + strings.Repeat("k", 256), "x", "<not-acceptable"},
			{alice, "amq.fanout@gw", strings.Repeat("x", MinStanzaSize), "<policy-violation"},
			{alice, "gw/q", "x", "<forbidden|xmpp.allow_commands"}, // a JID without a localpart is for commands, not the default exchange
		} {
			s.say(c[0], c[1], c[2])
			s.expect("<message type='error' id='m1'|to='" + c[0] + "'|" + c[3])
		}
		r.Refuse(errors.New("the queue is full"))
		s.say(alice, "amq.fanout@gw", "x")
		s.expect("type='wait'|<resource-constraint")
		r.expectQueue("q", 0, 0)
	})
}

type memoryAlarm struct{}

func (memoryAlarm) Blocked([]queue.ID) (string, <-chan struct{}, bool) {
	return "low on memory", nil, true
}

func TestPublishesAreRefusedDuringAnAlarmButDeliveriesContinue(t *testing.T) {
	run(t, func(r *rig) {
		r.coreCfg.Alarms = memoryAlarm{}
		s := r.online()
		s.say(alice, "amq.fanout@gw", "x")
		r.put(alice, "waiting")
		s.expect("<resource-constraint|low on memory", "<body>waiting<")
		r.expectQueue(alice, 0, 0)
	})
}

func TestUnconfirmedPublishIsRefusedAtShutdown(t *testing.T) {
	run(t, func(r *rig) {
		r.declare("q", "amq.fanout", "")
		r.HoldConfirms()
		s := r.connect()
		s.say(alice, "amq.fanout@gw", "x")
		r.stop()
		s.expect("type='error'|not confirmed")
	})
}
