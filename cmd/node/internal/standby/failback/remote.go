package failback

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"

	"github.com/warrenmq/warren/broker/backup"
	"github.com/warrenmq/warren/cmd/control"
	"github.com/warrenmq/warren/internal/standby"
	"github.com/warrenmq/warren/internal/standby/pair"
)

const (
	maxLineBytes = 128 << 10 // of an envelope or a reply, which can have a CA certificate
	maxJSONBytes = 1 << 30   // of any other JSON text, the largest of which is the export of all definitions
)

// The request and the response of standby.CallFailback are each a line of JSON, followed by the body of an HTTP request or response.
type (
	envelope struct {
		// Pair and Generation name the promotion that fenced the caller.
		Pair       string `json:"pair"`
		Generation uint64 `json:"generation"`

		Method      string `json:"method,omitempty"` // empty if the caller only asks whether it may fail back
		Path        string `json:"path,omitempty"`
		ContentType string `json:"content_type,omitempty"`
	}
	reply struct {
		Status int    `json:"status"`
		CACert string `json:"ca_cert,omitempty"` // verifies the caller; only in the reply to an envelope without a method
	}
)

func readLine(from *bufio.Reader, into any) error {
	line, err := from.ReadSlice('\n')
	if err != nil {
		return fmt.Errorf("cannot read the other cluster's message: %w", err)
	}
	if json.Unmarshal(line, into) != nil {
		return standby.Invalid("the other cluster's message is malformed; check that both clusters run the same release")
	}
	return nil
}

func readJSON(from io.Reader) ([]byte, error) {
	text, err := io.ReadAll(io.LimitReader(from, maxJSONBytes+1))
	if err == nil && len(text) > maxJSONBytes {
		err = standby.Invalid("the other cluster's message exceeds %d bytes; %s", maxJSONBytes, standby.ManualFailback)
	}
	return text, err
}

// Caller calls the peer. It is implemented by link.Caller.
type Caller interface {
	standby.Caller
	// Send is like Call, but streams a long request to the URL that worked last.
	Send(ctx context.Context, peer pair.Peer, name string, request io.Reader) (io.ReadCloser, error)
}

// remote is the new primary, as a restore.Node.
type remote struct {
	caller Caller
	fenced *pair.State
}

// open checks that the new primary accepts a fail-back, and returns the CA certificate with which it verifies this cluster.
func (r *remote) open(ctx context.Context) (ownCACert string, err error) {
	response, _, err := r.call(ctx, envelope{}, nil)
	switch {
	case errors.Is(err, standby.ErrUnknownCall):
		return "", standby.Conflict("the new primary runs a release without failback; upgrade it, or %s", standby.ManualFailback)
	case err != nil:
		return "", fmt.Errorf("the fail-back needs the new primary: %w", err)
	}
	return response.CACert, nil
}

// Exchange implements restore.Node.
func (r *remote) Exchange(ctx context.Context, method, path string, header http.Header, body io.Reader) ([]byte, error) {
	response, text, err := r.call(ctx, envelope{Method: method, Path: path, ContentType: header.Get("Content-Type")}, body)
	if err == nil && response.Status >= http.StatusMultipleChoices {
		return nil, &control.Refusal{Code: response.Status, Reason: reasonOf(response.Status, text), Body: text}
	}
	return text, err
}

func (r *remote) call(ctx context.Context, e envelope, body io.Reader) (response reply, text []byte, err error) {
	e.Pair, e.Generation = r.fenced.ID, r.fenced.Generation
	stream, err := r.send(ctx, e, body)
	if err != nil {
		return response, nil, err
	}
	defer stream.Close()
	from := bufio.NewReaderSize(stream, maxLineBytes)
	if err := readLine(from, &response); err != nil {
		return response, nil, err
	}
	text, err = readJSON(from)
	return response, text, err
}

func (r *remote) send(ctx context.Context, e envelope, body io.Reader) (io.ReadCloser, error) {
	var request bytes.Buffer
	if err := json.NewEncoder(&request).Encode(e); err != nil {
		return nil, err
	}
	if e.ContentType == backup.ContentType || e.Path == importPath {
		return r.caller.Send(ctx, r.fenced.Peer, standby.CallFailback, io.MultiReader(&request, body))
	}
	if body != nil {
		if _, err := request.ReadFrom(body); err != nil {
			return nil, err
		}
	}
	return r.caller.Call(ctx, r.fenced.Peer, standby.CallFailback, request.Bytes())
}
