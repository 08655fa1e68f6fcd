// Package messages serves individual messages: publishing, getting, browsing, editing and scheduling.
package messages

import (
	"bytes"
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"math"
	"net/http"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/direct"
	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/management/spec"
	"github.com/warrenmq/warren/broker/message"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/internal/broker/typed"
	"github.com/warrenmq/warren/internal/budget"
	"github.com/warrenmq/warren/internal/dryrun"
	"github.com/warrenmq/warren/internal/errcode"
	"github.com/warrenmq/warren/internal/inflight"
)

// Client publishes and gets messages as an in-process client.
type Client struct {
	Defs         api.Catalog
	Dial         func(ctx context.Context, id *auth.Identity, from, vhost string) (*direct.Client, error)
	MaxBodyBytes int64          // size limit of a request body
	Memory       *budget.Budget // nil means unlimited
}

// Routes returns the route table.
func (s *Client) Routes() []api.Route {
	return []api.Route{
		{
			Match: "POST /api/queues/{vhost}/{queue}/get", Tag: api.Management, VHost: api.VHostAccess, DryRun: api.Sandboxed,
			Handler: s.getMessages, Selects: true, Body: "ackmode:string! count:integer! encoding:string! truncate:integer",
			Response: []gotten{},
		},
		// The path with an empty segment is for the default exchange.
		{
			Match: "POST /api/exchanges/{vhost}/{exchange}/publish /api/exchanges/{vhost}//publish",
			Tag:   api.Management, VHost: api.VHostAccess, DryRun: api.Sandboxed,
			Handler: s.withMemory(s.publishMessage), Body: "routing_key:string! properties:object! payload:string! payload_encoding:string!",
			Nested: map[string]string{"properties": propertyNames}, Response: map[string]bool{},
		},
	}
}

// withChannel runs f on an in-process client that has the caller's identity, and responds with f's result.
func (s *Client) withChannel(w http.ResponseWriter, r *http.Request, vhost string, f func(*direct.Client) (response any, err error), refuse refusal) error {
	if !s.Defs.HasVHost(vhost) {
		return api.ErrNoVHost
	}
	caller := api.CallerOf(r.Context())
	id := caller.Identity
	if caller.Operator {
		id = auth.Trusted(caller.Name(), s.Defs.HasVHost)
	}
	c, err := s.Dial(r.Context(), id, caller.From, vhost)
	if err != nil {
		return brokerError(w, r, err)
	}
	response, err := f(c)
	c.Close() // close now, so that unacknowledged messages are back in the queue before the response is sent
	if err != nil {
		return refuse(w, r, err)
	}
	if list, ok := response.([]gotten); ok {
		return replyMessages(w, "", list, "")
	}
	return api.Reply(w, response)
}

// refusal converts an error of the broker to a response.
type refusal func(w http.ResponseWriter, r *http.Request, err error) error

// brokerError converts an AMQP error to an HTTP error.
func brokerError(w http.ResponseWriter, r *http.Request, err error) error {
	closed, _ := errors.AsType[*direct.Closed](err)
	switch {
	case errors.Is(err, core.ErrAwaitsMemory):
		return noMemoryForResponse(w)
	case closed == nil:
		return timeoutOr(r, err)
	case closed.Code == wire.NotFound:
		return api.InPath(api.NotFound("queue_not_found"))
	case closed.Code == wire.AccessRefused:
		return api.NotAuthorized(cmp.Or(errcode.Of(err).Code, errcode.AccessRefused), closed.Text)
	case closed.Code == wire.NotAllowed: // no access to the virtual host
		return api.NotAuthorized(errcode.AccessRefused, "Access refused.")
	case closed.Code == wire.NotImplemented:
		return api.BadRequest(closed.Error()).WithCode(errcode.NotImplemented)
	default:
		return api.BadRequest(closed.Error()).WithCode(errcode.Of(err).Code)
	}
}

// publishError converts the AMQP error of a publish to an HTTP error. As in RabbitMQ, most errors become 400.
func publishError(w http.ResponseWriter, r *http.Request, err error) error {
	closed, ok := errors.AsType[*direct.Closed](err)
	switch {
	case ok && closed.Code == wire.NotFound:
		return api.InPath(api.NotFound("exchange_not_found"))
	case ok && closed.Code == wire.ResourceError: // a quota was exceeded
		w.Header().Set("Retry-After", "1")
		return api.NewError(http.StatusTooManyRequests, "too_many_requests", closed.Text)
	case ok:
		return api.BadRequest(closed.Error()).WithCode(errcode.Of(err).Code)
	case errors.Is(err, direct.ErrRefused):
		return api.BadRequest("rejected Unable to publish message. Check queue limits.").WithCode(errcode.PublishRejected)
	default:
		return timeoutOr(r, err)
	}
}

func timeoutOr(r *http.Request, err error) error {
	if r.Context().Err() != nil {
		return api.Unavailable(errors.New("the request timed out; the operation may or may not have been performed"))
	}
	return err
}

// gotten is a message returned by the /get endpoint.
type gotten struct {
	PayloadBytes int    `json:"payload_bytes"`
	Redelivered  bool   `json:"redelivered"`
	Exchange     string `json:"exchange"`
	RoutingKey   string `json:"routing_key"`
	MessageCount uint32 `json:"message_count"`
	content
}

// content is a message's properties and its payload, which may be truncated.
type content struct {
	Properties any    `json:"properties"`
	Payload    string `json:"payload"`
	Encoding   string `json:"payload_encoding"`
}

// ackMode specifies how a /get request settles its messages. Messages left unacknowledged are requeued.
type ackMode struct{ noAck, reject, requeue bool }

var ackModes = map[string]ackMode{
	"ack_requeue_false":    {noAck: true},
	"ack_requeue_true":     {},
	"reject_requeue_false": {reject: true},
	"reject_requeue_true":  {reject: true, requeue: true},
}

// maxGetBytes limits a /get request, which stops fetching messages once their payloads total this size.
const maxGetBytes = 64 << 20

func (s *Client) getMessages(w http.ResponseWriter, r *http.Request, p api.Params) error {
	f, err := api.Body(r, "ackmode", "count", "encoding")
	if err != nil {
		return err
	}
	name, _ := f.OptionalString("ackmode")
	mode, known := ackModes[name]
	count, whole := f.Int("count")
	encoding, _ := f.OptionalString("encoding")
	most, cut := f.Int("truncate")
	switch {
	case !known:
		return api.BadRequest("ackmode must be ack_requeue_true, ack_requeue_false, reject_requeue_true or reject_requeue_false")
	case !whole:
		return api.BadField("not_integer", fmt.Sprint(f["count"]))
	case encoding != "auto" && encoding != "base64":
		return api.BadRequest("Unsupported encoding. Please use auto or base64.")
	case f["truncate"] != nil && (!cut || most < 0):
		return api.BadField("not_integer", fmt.Sprint(f["truncate"]))
	case !cut:
		most = math.MaxInt64
	}
	if dryrun.Active(r.Context()) {
		_, missing := s.Defs.FindQueue(p)
		if err := cmp.Or(checkAccess(r, auth.Read, auth.Resource{VHost: p["vhost"], Name: p["queue"]}), missing); err != nil {
			return err
		}
		return api.EndDryRun(w, r, "whether the queue delivers messages to this request")
	}
	memory := inflight.NewHolder(s.Memory, p["vhost"], responseCopies)
	defer memory.End()
	defer memory.ReleaseAll()
	return s.withChannel(w, r, p["vhost"], func(c *direct.Client) (any, error) {
		c.ChargeTo(memory)
		return take(c, p["queue"], count, mode, func(m *direct.Message) content {
			memory.Release(max(int64(len(m.Body))-most, 0)) // the response keeps only the truncated payload
			return contentOf(bytes.Clone(m.Properties), m.Body, most, encoding)
		})
	}, brokerError)
}

// take gets up to count messages, or all messages if count is negative. It waits for memory only for the first message. A later get could
// be waiting for memory that this request itself holds.
func take(c *direct.Client, queue string, count int64, mode ackMode, show func(*direct.Message) content) (any, error) {
	list, tags := []gotten{}, []uint64{}
	for size, wait := 0, memoryTimeout; (count < 0 || int64(len(list)) < count) && size < maxGetBytes; wait = 0 {
		m, ok, err := c.GetWithin(wait, queue, mode.noAck)
		if errors.Is(err, core.ErrAwaitsMemory) && len(list) > 0 {
			break
		}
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
	if mode.reject { // reject only after all gets, or each basic.get would fetch the message that was just requeued
		for _, tag := range tags {
			if err := c.Reject(tag, mode.requeue); err != nil {
				return nil, err
			}
		}
	}
	return list, nil
}

// contentOf returns a message's content with the payload truncated to the given size. The payload is shown as text if it is UTF-8 and
// encoding is "auto". Otherwise it is base64-encoded.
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

// showProperties returns the properties that are present, or [] if there are none, as RabbitMQ does.
func showProperties(raw []byte) any {
	p, err := wire.ParseAcceptedProperties(raw)
	if err != nil {
		return []any{} // unreachable: properties are validated on publish
	}
	shown := map[string]any{}
	for flag, property := range map[wire.PropertyFlags]struct {
		name  string
		value any
	}{
		wire.HasContentType: {"content_type", p.ContentType}, wire.HasContentEncoding: {"content_encoding", p.ContentEncoding},
		wire.HasHeaders: {"headers", message.JSONTable(p.Headers)}, wire.HasDeliveryMode: {"delivery_mode", p.DeliveryMode},
		wire.HasPriority:      {"priority", p.Priority},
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

func (s *Client) publishMessage(w http.ResponseWriter, r *http.Request, p api.Params) error {
	f, err := api.Body(r, "routing_key", "properties", "payload", "payload_encoding")
	if err != nil {
		return err
	}
	m := direct.Message{Exchange: spec.ExchangeName(p["exchange"])}
	var ok bool
	m.RoutingKey, ok = f.OptionalString("routing_key")
	if !ok || len(m.RoutingKey) > math.MaxUint8 {
		return api.BadRequest("routing_key must be a string of at most 255 bytes")
	}
	if m.Body, err = payloadOf(f); err != nil {
		return err
	}
	if m.Properties, err = readProperties(f["properties"]); err != nil {
		return err
	}
	return s.withChannel(w, r, p["vhost"], func(c *direct.Client) (any, error) {
		routed, err := c.Publish(&m)
		return map[string]bool{"routed": routed}, err
	}, publishError)
}

// payloadOf decodes the payload of a publish request.
func payloadOf(f spec.Object) (payload []byte, err error) {
	text, ok := f["payload"].(string)
	if !ok {
		return nil, api.BadRequest("payload_not_string")
	}
	switch f["payload_encoding"] {
	case "string":
		return []byte(text), nil
	case "base64":
		payload, err := base64.StdEncoding.DecodeString(text)
		if err != nil {
			return nil, api.BadField("not_base64", text)
		}
		return payload, nil
	}
	return nil, api.BadField("unsupported_encoding", fmt.Sprint(f["payload_encoding"]))
}

// propertyNames lists the fields that readProperties reads.
const propertyNames = "content_type content_encoding correlation_id reply_to expiration message_id type user_id app_id cluster_id " +
	"delivery_mode priority timestamp headers"

// readProperties converts a JSON object to encoded message properties.
func readProperties(v any) (raw []byte, err error) {
	object, ok := v.(map[string]any)
	if list, empty := v.([]any); !ok && v != nil && !(empty && len(list) == 0) {
		return nil, api.BadRequest("properties must be an object")
	}
	if _, isText := object["expiration"].(string); !isText && object["expiration"] != nil {
		ms, err := typed.IntegerIn(object["expiration"], 0, math.MaxInt64)
		if err != nil {
			return nil, api.BadRequest("expiration must be a whole number of milliseconds, 0 or more")
		}
		object["expiration"] = strconv.FormatInt(ms, 10)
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
				return nil, api.BadField("not_string", text.name)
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
			n, err := typed.IntegerIn(value, 0, number.most)
			if err != nil {
				return nil, api.BadField("not_int", number.name)
			}
			number.to(n)
			p.Present |= number.flag
		}
	}
	if headers, there := object["headers"]; there {
		if list, is := headers.([]any); is && len(list) == 0 {
			headers = map[string]any{} // PHP encodes an empty map as []
		}
		if p.Headers, ok = headers.(map[string]any); !ok {
			return nil, api.BadRequest("headers must be an object")
		}
		p.Present |= wire.HasHeaders
	}
	raw, err = p.Append(nil)
	if err != nil {
		return nil, api.BadRequest(err.Error())
	}
	return raw, nil
}
