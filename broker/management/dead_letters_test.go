package management

import (
	"bytes"
	"context"
	"errors"
	"github.com/warrenmq/warren/broker/level"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/core/coretest"
	"github.com/warrenmq/warren/broker/deadletter"
	"github.com/warrenmq/warren/broker/leader"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/wire"
)

// deadLetter returns a message that the source queue has dead-lettered to amq.topic with the key "dead".
func deadLetter(t *testing.T, source string, reason queue.Reason, p wire.Properties) queue.Message {
	t.Helper()
	raw, err := p.Append(nil)
	if err != nil {
		t.Fatal(err)
	}
	settings := &queue.Settings{Name: source, DeadLetterExchange: "amq.topic"}
	l, err := deadletter.Write(settings, reason, time.Unix(1, 0), &queue.Message{RoutingKey: "dead", Properties: raw, Body: []byte("\xff\r\n"), TTL: queue.NoTTL})
	if err != nil {
		t.Fatal(err)
	}
	return l.Message
}

// store simulates a queue with the given messages, numbered from 1. A consumer holds the one with the number held.
func (w *world) store(held uint64, list ...queue.Message) {
	w.top.SetLevel(level.Sixth)
	w.browse = func(_ queue.ID, b leader.Browse, filter string) (s leader.BrowsePage, err error) {
		match, err := MatchMessages(filter)
		for i := b.After + 1; err == nil && i <= uint64(len(list)); i++ {
			m := list[i-1]
			if len(s.Messages) == b.Limit {
				s.Next = i - 1
				break
			}
			if match(&m) {
				size := len(m.Body)
				m.Body = m.Body[:min(size, b.Bytes)]
				s.Messages = append(s.Messages, leader.Browsed{Number: i, Held: i == held, Item: queue.Item{Seq: i, At: time.UnixMilli(7)}, BodyBytes: size, Message: m})
			}
		}
		return s, err
	}
}

// withDeadLetters returns a world whose queue q holds a mix of messages. Message 3 is unacknowledged.
func withDeadLetters(t *testing.T) *world {
	w := newWorld(t)
	w.keep(0)
	rejected := deadLetter(t, "q", queue.Rejected, wire.Properties{})
	forged := rejected
	forged.Died = false // a publisher has copied the header
	w.store(3, rejected, deadLetter(t, "gone", queue.Expired, wire.Properties{}), rejected, forged, rejected, rejected)
	return w
}

const messagesOfQ = "/api/warren/queues/%2F/q/messages"

func TestDeadLettersAreCountedInSteps(t *testing.T) {
	withDeadLetters(t).steps([]step{
		{"GET " + messagesOfQ + "/deaths?limit=4", 200, `{"groups":[{"reason":"rejected","queue":"q","messages":2,"first":1,"last":3},` +
			`{"reason":"expired","queue":"gone","messages":1,"first":2,"last":2}],"others":1,"queue_id":"1","next":4}`},
		{"GET " + messagesOfQ + "/deaths?after=4", 200, `{"groups":[{"reason":"rejected","queue":"q","messages":2,"first":5,"last":6}],"others":0,"queue_id":"1","next":null}`},
		{"GET " + messagesOfQ + "/deaths?limit=2001", 400, "limit must be"},
		{"GET " + messagesOfQ + "?death_queue=gone", 200, `{"messages":[{"number":2,`},
		{"GET " + messagesOfQ + "?death_queue=gone&death_reason=rejected", 200, `{"messages":[],`},
	})
}

func TestAGroupActionLeavesLaterMessagesAlone(t *testing.T) {
	w := withDeadLetters(t)
	const request = "POST " + messagesOfQ + `/requeue {"filter":{"death_reason":"rejected","death_queue":"q"},`
	w.steps([]step{
		{request + `"through":5}`, 200, `{"done":2,"held":2,"failed":0,"next":null`}, // the fixture adds 1 to held
		{request + `"through":1,"limit":1}`, 200, `"next":null`},
		{request + `"through":0}`, 400, "through must be"},
		{"POST " + messagesOfQ + `/delete {"numbers":[1],"through":1}`, 400, "only to a filter"},
	})
	if len(w.operated) != 2 || !reflect.DeepEqual(w.operated[0].Numbers, []uint64{1, 5}) {
		t.Errorf("operations: %+v, want messages 1 and 5 in the first of two", w.operated)
	}
}

func TestAnActionOnAQueueThatWasDeclaredAgainIsRefused(t *testing.T) {
	w := withDeadLetters(t)
	const remove = "POST " + messagesOfQ + "/delete "
	w.steps([]step{
		{"GET " + messagesOfQ, 200, `"queue_id":"1"`},
		{remove + `{"numbers":[1],"queue_id":"1","dry_run":true}`, 200, `"done":1`},
		{remove + `{"numbers":[1],"queue_id":1}`, 400, "not_string"},
		{"DELETE /api/queues/%2F/q", 204, ""},
		{"PUT /api/queues/%2F/q {}", 201, ""},
		{remove + `{"numbers":[1],"queue_id":"1"}`, 409, "declared again"},
		{remove + `{"filter":{"death_reason":"rejected"},"through":5,"queue_id":"1"}`, 409, "declared again"},
	})
	if w.operated != nil {
		t.Errorf("messages of the new queue were deleted: %+v", w.operated)
	}
}

func TestRequestsThatAnOlderLeaderCannotServeAreRefusedAtOnce(t *testing.T) {
	w := newWorld(t)
	w.keep(2)
	w.top.SetLevel(level.Fifth)
	w.steps([]step{
		{"GET " + messagesOfQ + "?death_queue=q", 409, "needs cluster level 6"},
		{"POST " + messagesOfQ + `/requeue {"filter":{"death_reason":"rejected"}}`, 409, "needs cluster level 6"},
		{editOf("1", ""), 409, "needs cluster level 6"},
		{"GET " + messagesOfQ + "?text=death_queue", 200, `"messages":[]`},
		{"GET " + messagesOfQ + "/deaths", 200, `"others":2`},
	})
}

func TestDryRunsOfMessageOperationsMakeTheChecks(t *testing.T) {
	w := withDeadLetters(t)
	const post = "POST " + messagesOfQ
	w.steps([]step{
		{post + `/delete {"filter":{},"dry_run":true}`, 200, `{"done":5,"held":1,"failed":0,"next":null`},
		{post + `/delete {"numbers":[6,3,1,1,9],"dry_run":true}`, 200, `{"done":2,"held":1,"failed":0,`},
		{post + `/requeue {"filter":{},"dry_run":true}`, 200, `{"done":3,"held":1,"failed":2,"reason":"not moved: the queue that dead-lettered the message no longer exists; not moved: the message was never dead-lettered"`},
		{post + `/requeue {"numbers":[4],"dry_run":true}`, 200, `"failed":1,"reason":"not moved: the message was never dead-lettered"`},
		{post + `/move {"numbers":[1],"to":{"queue":"none"},"dry_run":true}`, 200, `{"done":0,"held":0,"failed":1,`},
		{post + `/move {"numbers":[1],"to":{"exchange":"none"},"dry_run":true}`, 200, `{"done":0,"held":0,"failed":1,`},
		{post + `/delete {"filter":{},"dry_run":"perhaps"}`, 400, "not_boolean"},
	})
	w.addUser("m", "management", "/")
	w.permissions[0].Write = "^$"
	if got := w.as("m", post+`/requeue {"filter":{},"dry_run":true}`); got.Code != 401 {
		t.Errorf("without the write permission: %d %s", got.Code, got.Body)
	}
	if w.operated != nil {
		t.Errorf("dry runs have changed messages: %+v", w.operated)
	}
}

func TestADryRunWarnsOfADestinationThatRemovesMessages(t *testing.T) {
	const move = "POST " + messagesOfQ + `/move {"numbers":[1],"dry_run":true,"to":{"queue":`
	withDeadLetters(t).steps([]step{
		{`PUT /api/queues/%2F/short {"arguments":{"x-max-length":10}}`, 201, ""},
		{`PUT /api/queues/%2F/strict {"arguments":{"x-max-length":10,"x-overflow":"reject-publish"}}`, 201, ""},
		{`PUT /api/policies/%2F/p {"pattern":"^q$","definition":{"message-ttl":50,"dead-letter-exchange":"x"}}`, 201, ""},
		{`PUT /api/queues/%2F/spill {"arguments":{"x-max-length":10,"x-overflow":"reject-publish-dlx","x-dead-letter-exchange":"x"}}`, 201, ""},
		{move + `"spill"}}`, 200, `dead-letters new messages when it is full`},
		{move + `"short"}}`, 200, `"warning":"The queue \"short\" discards its oldest messages when it has more than 10. Those messages are lost`},
		{move + `"strict"}}`, 200, `{"done":1,"held":0,"failed":0,"next":null`},
		{"POST " + messagesOfQ + `/requeue {"numbers":[1],"dry_run":true}`, 200, `"warning":"The queue \"q\" dead-letters messages that wait for 50 ms."`},
	})
}

// forEditing returns a world whose queue q holds the given messages, and the list of the messages that get published.
func forEditing(t *testing.T, held uint64, list ...queue.Message) (*world, *coretest.Broker, *[]queue.Message) {
	w, b := withBroker(t)
	published := new([]queue.Message)
	b.OnPublish = func(_ context.Context, m *queue.Message) error {
		if w.operated != nil {
			t.Error("the original was deleted before the copy was published")
		}
		*published = append(*published, *m)
		return nil
	}
	w.store(held, list...)
	return w, b, published
}

func editOf(number, changes string) string {
	return "POST " + messagesOfQ + `/edit {"published_at":7,"number":` + number + changes + "}"
}

func TestAnEditChangesOnlyWhatItNames(t *testing.T) {
	properties := func(attempt int16, more wire.Table) wire.Properties {
		headers := wire.Table{
			"attempt": attempt, "big": int64(1<<62 + 1), "bytes": []byte("text"), "price": wire.Decimal{Scale: 2, Value: 150}, "invalid": "\xff",
			"nested": wire.Table{"f": float32(0.1), "t": time.Unix(5, 0)}, "CC": []any{"q"}, "x-deliver-at": int64(1 << 60),
		}
		for name, value := range more {
			headers[name] = value
		}
		return wire.Properties{Headers: headers, MessageID: "id", DeliveryMode: 2, Timestamp: time.Unix(9, 0), Present: wire.HasPriority}
	}
	before, after := properties(1, wire.Table{"drop": true}), properties(2, nil)
	before.AppID, after.CorrelationID = "drop", "new"
	original := deadLetter(t, "full", queue.Rejected, before)
	for changes, want := range map[string]queue.Message{
		"": original,
		`,"headers":{"attempt":2,"drop":null},"properties":{"app_id":null,"correlation_id":"new"}`: deadLetter(t, "full", queue.Rejected, after),
		`,"payload":"","payload_encoding":"string"`:                                                {Properties: original.Properties},
	} {
		w, _, published := forEditing(t, 0, original)
		w.steps([]step{
			{editOf("1", changes), 200, `{"queue":"full","removed":true}`},
			{`POST /api/queues/%2F/q/get {"count":1,"ackmode":"ack_requeue_false","encoding":"auto"}`, 200, `[]`}, // CC routes no second copy
		})
		if len(*published) != 1 || !reflect.DeepEqual(w.operated, []leader.Operation{{Numbers: []uint64{1}}}) {
			t.Fatalf("%s: %d copies, and the operations %+v", changes, len(*published), w.operated)
		}
		got := (*published)[0]
		if !bytes.Equal(got.Properties, want.Properties) || !bytes.Equal(got.Body, want.Body) {
			t.Errorf("%s: got\n%q %q, want\n%q %q", changes, got.Properties, got.Body, want.Properties, want.Body)
		}
		_, moved := got.Extensions.DeathsSinceMove()
		if got.Exchange != "amq.topic" || got.RoutingKey != "dead" || got.DuplicateCheck != queue.NeverDuplicate() || !got.Died || !moved {
			t.Errorf("%s: the copy is not a moved message: %+v", changes, got)
		}
	}
}

func TestARefusedEditKeepsTheOriginal(t *testing.T) {
	good := deadLetter(t, "full", queue.Rejected, wire.Properties{Headers: wire.Table{"bytes": []byte{0xff, 0}, "invalid": "\xff"}})
	mqtt := good
	mqtt.Extensions = mqtt.Extensions.Append(queue.ExtensionMQTT, []byte{0})
	w, b, _ := forEditing(t, 2, good, good, deadLetter(t, "gone", queue.Expired, wire.Properties{}), queue.Message{Properties: []byte{0, 0}}, mqtt,
		deadLetter(t, "full", queue.Rejected, wire.Properties{UserID: "another"}))
	w.steps([]step{
		{editOf("2", ""), 409, "unacknowledged"},
		{editOf("3", ""), 409, "'gone' does not exist"},
		{editOf("4", ""), 400, "never dead-lettered"},
		{editOf("5", ""), 409, "would convert"},
		{editOf("6", ""), 400, "user_id"},
		{editOf("7", ""), 404, "no longer has"},
		{"POST " + messagesOfQ + `/edit {"number":1,"published_at":8}`, 404, "no longer has"},
		{editOf("1", `,"dry_run":true`), 400, "unknown field"},
		{editOf("1", `,"headers":{"x-death":null}`), 400, "the broker maintains"},
		{editOf("1", `,"headers":{"BCC":["q"]}`), 400, "can only remove"},
		{editOf("1", `,"properties":{"color":"red"}`), 400, "not a message property"},
		{editOf("1", `,"properties":{"expiration":"soon"}`), 400, "invalid expiration"},
		{editOf("1", `,"properties":{"priority":300}`), 400, "priority must be a whole number from 0 to 255"},
		{editOf("1", `,"properties":{"timestamp":-1}`), 400, "timestamp must be a whole number"},
		{editOf("1", `,"properties":{"app_id":1}`), 400, "app_id must be a string"},
		{editOf("1", `,"payload":1,"payload_encoding":"string"`), 400, "payload must be a string"},
		{editOf("1", `,"payload":"?","payload_encoding":"base64"`), 400, "not valid base64"},
		{editOf("1", `,"payload":""`), 400, "payload_encoding must be"},
		{editOf("1", `,"headers":{"bytes":"/wE="}`), 400, "holds binary data"},
		{editOf("1", `,"headers":{"invalid":"a"}`), 400, "holds binary data"},
	})
	w.addUser("m", "management", "/")
	for _, writable := range []string{"^amq.default$", "^amq.topic$"} {
		w.permissions[0].Write = writable
		if got := w.as("m", editOf("1", "")); got.Code < 400 || !strings.Contains(got.Body.String(), "refused") {
			t.Errorf("with write access only to %s: %d %s", writable, got.Code, got.Body)
		}
	}
	b.Refuse(errors.New("full"))
	w.steps([]step{{editOf("1", ""), 400, "Unable to publish"}})
	if w.operated != nil {
		t.Errorf("an original was deleted: %+v", w.operated)
	}
}
