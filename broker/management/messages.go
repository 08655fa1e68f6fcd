package management

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"math"
	"net/http"
	"time"
	"unicode/utf8"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/direct"
	"github.com/warrenmq/warren/broker/management/spec"
	"github.com/warrenmq/warren/broker/message"
	"github.com/warrenmq/warren/broker/wire"
)

// Dialer opens the in-process clients that publish and get messages with a caller's permissions. See direct.Dialer.
type Dialer interface {
	Open(ctx context.Context, id *auth.Identity, from, vhost string) (*direct.Client, error)
}

// withChannel answers a request with what f makes of talking to the broker as the caller,
// or with what the broker refused, in the words of refuse.
func (s *Server) withChannel(w http.ResponseWriter, r *http.Request, vhost string, f func(*direct.Client) (answer any, err error), refuse refusal) {
	if !s.hasVHost(vhost) {
		notFound(w, "vhost_not_found")
		return
	}
	caller := callerOf(r.Context())
	id := caller.id
	if caller.operator {
		id = auth.Trusted(caller.name(), s.hasVHost)
	}
	c, err := s.cfg.Dialer.Open(r.Context(), id, caller.From, vhost)
	if err != nil {
		refusedByBroker(w, r, err)
		return
	}
	answer, err := f(c)
	c.Close() // what is requeued is requeued before anybody hears of it
	if err != nil {
		refuse(w, r, err)
		return
	}
	reply(w, http.StatusOK, answer)
}

type refusal func(w http.ResponseWriter, r *http.Request, err error)

// refusedByBroker says in HTTP what a client of AMQP would have been told.
func refusedByBroker(w http.ResponseWriter, r *http.Request, err error) {
	closed, _ := errors.AsType[*direct.Closed](err)
	switch {
	case closed == nil:
		unanswered(w, r, err)
	case closed.Code == wire.NotFound:
		notFound(w, "queue_not_found")
	case closed.Code == wire.AccessRefused:
		reply(w, http.StatusUnauthorized, problem{"not_authorised", closed.Text})
	case closed.Code == wire.NotAllowed: // in the vhost
		reply(w, http.StatusUnauthorized, problem{"not_authorised", "Access refused."})
	default:
		badRequest(w, closed.Error())
	}
}

// notPublished is the same for a message, where RabbitMQ has but one status for what its exchange refuses.
func notPublished(w http.ResponseWriter, r *http.Request, err error) {
	closed, ok := errors.AsType[*direct.Closed](err)
	switch {
	case ok && closed.Code == wire.NotFound:
		notFound(w, "exchange_not_found")
	case ok && closed.Code == wire.ResourceError: // a quota
		w.Header().Set("Retry-After", "1")
		reply(w, http.StatusTooManyRequests, problem{"too_many_requests", closed.Text})
	case ok:
		badRequest(w, closed.Error())
	case errors.Is(err, direct.ErrRefused):
		badRequest(w, "rejected Unable to publish message. Check queue limits.")
	default:
		unanswered(w, r, err)
	}
}

func unanswered(w http.ResponseWriter, r *http.Request, err error) {
	if r.Context().Err() != nil {
		reply(w, http.StatusServiceUnavailable, problem{"service_unavailable", "the request timed out; the operation may or may not have been performed"})
		return
	}
	failed(w, err)
}

// badMember refuses a member of a request's body, with its name or its value.
func badMember(w http.ResponseWriter, what, which string) {
	reply(w, http.StatusBadRequest, memberProblem{"bad_request", [2]string{what, which}})
}

type memberProblem struct {
	Error  string    `json:"error"`
	Reason [2]string `json:"reason"`
}

// gotten is a message that a caller took, or looked at.
type gotten struct {
	PayloadBytes int    `json:"payload_bytes"`
	Redelivered  bool   `json:"redelivered"`
	Exchange     string `json:"exchange"`
	RoutingKey   string `json:"routing_key"`
	MessageCount uint32 `json:"message_count"`
	content
}

// content is a message's properties and as much of its payload as was asked for.
type content struct {
	Properties any    `json:"properties"`
	Payload    string `json:"payload"`
	Encoding   string `json:"payload_encoding"`
}

// ackMode says whether a caller takes messages at once, and else whether they are
// rejected, and requeued; what is not answered is requeued as well.
type ackMode struct{ noAck, reject, requeue bool }

var ackModes = map[string]ackMode{
	"ack_requeue_false":    {noAck: true},
	"ack_requeue_true":     {},
	"reject_requeue_false": {reject: true},
	"reject_requeue_true":  {reject: true, requeue: true},
}

// gottenBytes bounds the payloads of one answer: when they are more, it ends there.
const gottenBytes = 64 << 20

func (s *Server) getMessages(w http.ResponseWriter, r *http.Request, p params) {
	f, ok := body(w, r, "ackmode", "count", "encoding")
	if !ok {
		return
	}
	name, _ := f.OptionalString("ackmode")
	mode, known := ackModes[name]
	count, whole := f.Int("count")
	encoding, _ := f.OptionalString("encoding")
	most, cut := f.Int("truncate")
	switch {
	case !known:
		badRequest(w, "ackmode must be ack_requeue_true, ack_requeue_false, reject_requeue_true or reject_requeue_false")
		return
	case !whole:
		badMember(w, "not_integer", fmt.Sprint(f["count"]))
		return
	case encoding != "auto" && encoding != "base64":
		badRequest(w, "Unsupported encoding. Please use auto or base64.")
		return
	case f["truncate"] != nil && (!cut || most < 0):
		badMember(w, "not_integer", fmt.Sprint(f["truncate"]))
		return
	case !cut:
		most = math.MaxInt64
	}
	s.withChannel(w, r, p["vhost"], func(c *direct.Client) (any, error) {
		return take(c, p["queue"], count, mode, func(m *direct.Message) content { return contentOf(m.Properties, m.Body, most, encoding) })
	}, refusedByBroker)
}

// take gets up to count messages, or all there are when that is negative.
func take(c *direct.Client, queue string, count int64, mode ackMode, show func(*direct.Message) content) (any, error) {
	list, tags := []gotten{}, []uint64{}
	for size := 0; (count < 0 || int64(len(list)) < count) && size < gottenBytes; {
		m, ok, err := c.Get(queue, mode.noAck)
		if err != nil {
			return nil, err
		}
		if !ok {
			break
		}
		g := gotten{len(m.Body), m.Redelivered, m.Exchange, m.RoutingKey, m.Remaining, show(&m)}
		size += len(g.Payload)
		list, tags = append(list, g), append(tags, m.Tag)
	}
	if mode.reject { // at last, or the same message would come again and again
		for _, tag := range tags {
			if err := c.Reject(tag, mode.requeue); err != nil {
				return nil, err
			}
		}
	}
	return list, nil
}

// contentOf says a message in JSON, with at most so much of its payload: as text, if it is
// some and that is allowed.
func contentOf(properties, payload []byte, most int64, encoding string) content {
	if int64(len(payload)) > most {
		payload = payload[:most]
	}
	c := content{Properties: showProperties(properties), Payload: string(payload), Encoding: "string"}
	if encoding != "auto" || !utf8.Valid(payload) {
		c.Payload, c.Encoding = base64.StdEncoding.EncodeToString(payload), "base64"
	}
	return c
}

// showProperties are those that a message has; where there are none RabbitMQ says [].
func showProperties(raw []byte) any {
	p, err := wire.ParseAcceptedProperties(raw)
	if err != nil {
		return []any{} // cannot be: they were checked when it was published
	}
	shown := map[string]any{}
	for flag, property := range map[wire.PropertyFlags]struct {
		name  string
		value any
	}{
		wire.HasContentType: {"content_type", p.ContentType}, wire.HasContentEncoding: {"content_encoding", p.ContentEncoding},
		wire.HasHeaders: {"headers", message.JSONTable(p.Headers)}, wire.HasDeliveryMode: {"delivery_mode", p.DeliveryMode}, wire.HasPriority: {"priority", p.Priority},
		wire.HasCorrelationID: {"correlation_id", p.CorrelationID}, wire.HasReplyTo: {"reply_to", p.ReplyTo}, wire.HasExpiration: {"expiration", p.Expiration},
		wire.HasMessageID: {"message_id", p.MessageID}, wire.HasTimestamp: {"timestamp", p.Timestamp.Unix()}, wire.HasType: {"type", p.Type},
		wire.HasUserID: {"user_id", p.UserID}, wire.HasAppID: {"app_id", p.AppID}, wire.HasClusterID: {"cluster_id", p.ClusterID},
	} {
		if p.Present&flag != 0 {
			shown[property.name] = property.value
		}
	}
	if len(shown) == 0 {
		return []any{}
	}
	return shown
}

func (s *Server) publishMessage(w http.ResponseWriter, r *http.Request, p params) {
	f, ok := body(w, r, "routing_key", "properties", "payload", "payload_encoding")
	if !ok {
		return
	}
	m := direct.Message{Exchange: p["exchange"]}
	if m.Exchange == "amq.default" {
		m.Exchange = ""
	}
	if m.RoutingKey, ok = f.OptionalString("routing_key"); !ok || len(m.RoutingKey) > math.MaxUint8 {
		badRequest(w, "routing_key must be a string of at most 255 bytes")
		return
	}
	if m.Body, ok = payloadOf(w, f); !ok {
		return
	}
	if m.Properties, ok = readProperties(w, f["properties"]); !ok {
		return
	}
	s.withChannel(w, r, p["vhost"], func(c *direct.Client) (any, error) {
		routed, err := c.Publish(&m)
		return map[string]bool{"routed": routed}, err
	}, notPublished)
}

// payloadOf is the payload that a request publishes; where it cannot be read it answers the request.
func payloadOf(w http.ResponseWriter, f spec.Object) (payload []byte, ok bool) {
	text, ok := f["payload"].(string)
	if !ok {
		badRequest(w, "payload_not_string")
		return nil, false
	}
	switch f["payload_encoding"] {
	case "string":
		return []byte(text), true
	case "base64":
		payload, err := base64.StdEncoding.DecodeString(text)
		if err != nil {
			badMember(w, "not_base64", text)
		}
		return payload, err == nil
	}
	badMember(w, "unsupported_encoding", fmt.Sprint(f["payload_encoding"]))
	return nil, false
}

// readProperties makes a message's properties of a JSON object; where it cannot it answers the request.
func readProperties(w http.ResponseWriter, v any) (raw []byte, ok bool) {
	object, ok := v.(map[string]any)
	if list, empty := v.([]any); !ok && v != nil && !(empty && len(list) == 0) {
		badRequest(w, "properties must be an object")
		return nil, false
	}
	var p wire.Properties
	for _, text := range []struct {
		name string
		flag wire.PropertyFlags
		to   *string
	}{
		{"content_type", wire.HasContentType, &p.ContentType}, {"content_encoding", wire.HasContentEncoding, &p.ContentEncoding},
		{"correlation_id", wire.HasCorrelationID, &p.CorrelationID}, {"reply_to", wire.HasReplyTo, &p.ReplyTo}, {"expiration", wire.HasExpiration, &p.Expiration},
		{"message_id", wire.HasMessageID, &p.MessageID}, {"type", wire.HasType, &p.Type}, {"user_id", wire.HasUserID, &p.UserID},
		{"app_id", wire.HasAppID, &p.AppID}, {"cluster_id", wire.HasClusterID, &p.ClusterID},
	} {
		if value, there := object[text.name]; there {
			if *text.to, ok = value.(string); !ok {
				badMember(w, "not_string", text.name)
				return nil, false
			}
			p.Present |= text.flag
		}
	}
	for _, number := range []struct {
		name string
		flag wire.PropertyFlags
		most int64
		to   func(int64)
	}{
		{"delivery_mode", wire.HasDeliveryMode, math.MaxUint8, func(n int64) { p.DeliveryMode = uint8(n) }},
		{"priority", wire.HasPriority, math.MaxUint8, func(n int64) { p.Priority = uint8(n) }},
		{"timestamp", wire.HasTimestamp, math.MaxInt64, func(n int64) { p.Timestamp = time.Unix(n, 0) }},
	} {
		if value, there := object[number.name]; there {
			n, ok := value.(int64)
			if !ok || n < 0 || n > number.most {
				badMember(w, "not_int", number.name)
				return nil, false
			}
			number.to(n)
			p.Present |= number.flag
		}
	}
	if headers, there := object["headers"]; there {
		if list, is := headers.([]any); is && len(list) == 0 {
			headers = map[string]any{} // what PHP makes of an empty one
		}
		if p.Headers, ok = headers.(map[string]any); !ok {
			badRequest(w, "headers must be an object")
			return nil, false
		}
		p.Present |= wire.HasHeaders
	}
	raw, err := p.Append(nil)
	if err != nil {
		badRequest(w, err.Error())
	}
	return raw, err == nil
}
