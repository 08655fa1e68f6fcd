package messages

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"time"
	"unicode/utf8"

	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/internal/budget"
)

const (
	// smallRequestBytes is the maximum size of a small publish request. Small requests do not wait for the memory budget.
	smallRequestBytes = 16 << 10
	// requestCopies is the number of payload copies in memory while a publish request is read and decoded.
	requestCopies = 4
	// memoryTimeout limits a request's wait for memory. It leaves half of the default request timeout for the publish.
	memoryTimeout = 5 * time.Second
)

// withMemory returns a handler that publishes a message once the node's memory budget has room for the request.
func (s *Client) withMemory(publish api.Handler) api.Handler {
	return func(w http.ResponseWriter, r *http.Request, p api.Params) error {
		return s.publishWithMemory(w, r, p, publish)
	}
}

func (s *Client) publishWithMemory(w http.ResponseWriter, r *http.Request, p api.Params, publish api.Handler) error {
	size, err := s.requestSize(r)
	if err != nil {
		return err
	}
	if s.Memory == nil || size <= smallRequestBytes {
		return publish(w, r, p)
	}
	deadline, _ := r.Context().Deadline()
	if err := http.NewResponseController(w).SetReadDeadline(deadline); err != nil && !errors.Is(err, http.ErrNotSupported) {
		return err
	}
	buffer := s.Memory.Buffer(p["vhost"], func() {}) // no callback is needed, because the read deadline ends a stalled request
	granted := awaitBuffer(r, buffer, requestCopies*size)
	defer buffer.Close()
	if granted {
		return publish(w, r, p)
	}
	buffer.Close()
	if _, err := io.Copy(io.Discard, r.Body); err != nil { // most clients read the response only after sending the whole body
		return api.BadRequest("cannot read the request body: " + err.Error())
	}
	w.Header().Set("Retry-After", "1")
	return api.NewError(http.StatusTooManyRequests, "too_many_requests",
		"message not published: the node's memory budget for incoming messages is used up; try again later")
}

// requestSize returns an upper bound for the size of a request's body. For a chunked body, it reads the first bytes to
// find out whether the body is small.
func (s *Client) requestSize(r *http.Request) (int64, error) {
	if r.ContentLength >= 0 {
		return min(r.ContentLength, s.MaxBodyBytes), nil
	}
	first, err := io.ReadAll(io.LimitReader(r.Body, smallRequestBytes))
	if err != nil {
		return 0, api.ErrBodyTooLarge
	}
	r.Body = io.NopCloser(io.MultiReader(bytes.NewReader(first), r.Body))
	if len(first) < smallRequestBytes {
		return int64(len(first)), nil
	}
	return s.MaxBodyBytes, nil
}

func awaitBuffer(r *http.Request, buffer *budget.Buffer, size int64) (granted bool) {
	timeout := time.After(memoryTimeout)
	for !buffer.Resize(budget.Need{Partial: size}) {
		select {
		case <-buffer.Ready():
		case <-timeout:
			return false
		case <-r.Context().Done():
			return false
		}
	}
	return true
}

const (
	// responseCopies is the number of copies of a payload that exist while its response is built.
	responseCopies = 3
	// pageBytes is the payload size after which a queue's leader ends a page of browsed messages.
	pageBytes = 4 << 20
	// payloadPiece is how much of a payload is converted to JSON at a time.
	payloadPiece = 32 << 10
)

func noMemoryForResponse(w http.ResponseWriter) error {
	w.Header().Set("Retry-After", "1")
	return api.NewError(http.StatusTooManyRequests, "too_many_requests",
		"no message was read: the node's memory budget for deliveries is used up; try again later")
}

// reservePage waits until there is memory for a page of browsed messages. The caller must close the account. The account
// belongs to no virtual host, so that an operator can inspect a queue whose consumers are waiting for memory.
func (s *Browser) reservePage(w http.ResponseWriter, r *http.Request, limit, truncate uint64) (*budget.Account, error) {
	ctx, cancel := context.WithTimeout(r.Context(), memoryTimeout)
	defer cancel()
	account := s.Memory.Account(budget.Delivering, "")
	err := account.Acquire(ctx, responseCopies*int64(min(limit*truncate, pageBytes+truncate)))
	if err != nil {
		account.Close()
		return nil, noMemoryForResponse(w)
	}
	return account, nil
}

// takePayload removes the payload from a message and returns it.
func (c *content) takePayload() (payload string) {
	payload, c.Payload = c.Payload, ""
	return payload
}

// withPayload is a pointer to a message type that embeds content.
type withPayload[T any] interface {
	*T
	takePayload() string
}

// replyPage responds with a page of messages. rest holds the response's other fields, such as the cursor.
func replyPage[T any, P withPayload[T]](w http.ResponseWriter, list []T, rest any) error {
	fields, err := encodeJSON(rest)
	if err != nil {
		return err
	}
	return replyMessages[T, P](w, `{"messages":`, list, ","+string(fields[1:]))
}

// replyMessages responds with a JSON array of messages, between prefix and suffix. It encodes the payloads piece by piece,
// because escaping can make a payload six times as large.
func replyMessages[T any, P withPayload[T]](w http.ResponseWriter, prefix string, list []T, suffix string) error {
	const field = `"payload":"`
	parts := []io.Reader{bytes.NewBufferString(prefix + "[")}
	for i := range list {
		payload := P(&list[i]).takePayload()
		object, err := encodeJSON(&list[i])
		if err != nil {
			return err
		}
		if i < len(list)-1 {
			object = append(object, ',')
		}
		at := bytes.LastIndex(object, []byte(field)) + len(field) // use the last match, because a message header with the same name would come earlier
		parts = append(parts, bytes.NewReader(object[:at]), &escapingReader{rest: payload}, bytes.NewReader(object[at:]))
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(http.StatusOK)
	body := io.MultiReader(append(parts, bytes.NewBufferString("]"+suffix))...)
	_, _ = io.Copy(struct{ io.Writer }{w}, body) // Copy fails only if the client has disconnected; the struct hides w's ReadFrom, which would flush
	return nil
}

// escapingReader yields UTF-8 text escaped as a JSON string, without the enclosing quotes.
type escapingReader struct {
	rest    string
	escaped []byte
}

func (r *escapingReader) Read(p []byte) (int, error) {
	if len(r.escaped) == 0 {
		if r.rest == "" {
			return 0, io.EOF
		}
		n := min(len(r.rest), payloadPiece)
		for n < len(r.rest) && !utf8.RuneStart(r.rest[n]) {
			n++
		}
		quoted, err := encodeJSON(r.rest[:n])
		if err != nil {
			return 0, err
		}
		r.rest, r.escaped = r.rest[n:], quoted[1:len(quoted)-1]
	}
	n := copy(p, r.escaped)
	r.escaped = r.escaped[n:]
	return n, nil
}

func encodeJSON(value any) ([]byte, error) {
	var b bytes.Buffer
	err := api.AppendJSON(&b, value)
	return b.Bytes(), err
}
