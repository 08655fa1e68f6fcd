package messages

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"time"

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

// publishWithMemory publishes a message once the node's memory budget has room for the request.
func (s *Client) publishWithMemory(w http.ResponseWriter, r *http.Request, p api.Params) error {
	size, err := s.requestSize(r)
	if err != nil {
		return err
	}
	if s.Memory == nil || size <= smallRequestBytes {
		return s.publishMessage(w, r, p)
	}
	deadline, _ := r.Context().Deadline()
	if err := http.NewResponseController(w).SetReadDeadline(deadline); err != nil && !errors.Is(err, http.ErrNotSupported) {
		return err
	}
	buffer := s.Memory.Buffer(p["vhost"], func() {}) // no callback is needed, because the read deadline ends a stalled request
	granted := awaitBuffer(r, buffer, requestCopies*size)
	defer buffer.Close()
	if granted {
		return s.publishMessage(w, r, p)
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
		return 0, api.BadRequest("Exceeded HTTP request body size limit")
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
