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
	"time"

	"github.com/warrenmq/warren/broker/backup"
	"github.com/warrenmq/warren/cmd/control"
	"github.com/warrenmq/warren/internal/budget"
	"github.com/warrenmq/warren/internal/standby"
	"github.com/warrenmq/warren/internal/standby/pair"
)

const (
	maxLineBytes = 128 << 10 // of an envelope or a reply, which can have a CA certificate
	// maxResponseBytes limits the body of a response. The largest is the export of all definitions.
	maxResponseBytes = 256 << 20
	// parsedFactor is about how much memory cmd/restore needs for each byte of an export.
	parsedFactor = 12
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
		Status int `json:"status"`

		// These fields are set in the reply to an envelope without a method. CACert verifies the caller, and is nil if the pair is forgotten.
		CACert        *string   `json:"ca_cert,omitempty"`
		RecoveryPoint time.Time `json:"recovery_point,omitzero"`
		Unreadable    []string  `json:"unreadable,omitempty"` // describes messages that the new primary cannot read, but has not given up

		Retained []otherRetained `json:"retained,omitempty"` // the reply to compareMethod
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

func readJSON(from io.Reader, limit int) ([]byte, error) {
	text, err := io.ReadAll(io.LimitReader(from, int64(limit)+1))
	if err == nil && len(text) > limit {
		err = standby.Invalid("the other cluster's message exceeds %d bytes; %s", limit, standby.ManualFailback)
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

	// These fields are set by open.
	ownCACert     string    // with which the new primary verifies this cluster
	recoveryPoint time.Time // of its promotion
	unreadable    []string

	memory   *budget.Account // for both clusters' definitions
	expected int             // the size of an export for which memory is reserved
}

// reserve waits for the memory to compare this cluster's definitions, of the given size, with those of the new primary.
func (r *remote) reserve(ctx context.Context, exportBytes int) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	r.expected = exportBytes
	if err := r.memory.Acquire(ctx, 2*parsedFactor*int64(exportBytes)); err != nil {
		return fmt.Errorf("this node's memory budget has no room to compare the definitions: %w", err)
	}
	return nil
}

// open checks that the new primary accepts a fail-back.
func (r *remote) open(ctx context.Context) error {
	response, _, err := r.call(ctx, envelope{}, nil)
	switch {
	case errors.Is(err, standby.ErrUnknownCall):
		return standby.Conflict("the new primary runs a release without failback; upgrade it, or %s", standby.ManualFailback)
	case err != nil:
		return fmt.Errorf("the fail-back needs the new primary: %w", err)
	}
	r.ownCACert, r.recoveryPoint = r.fenced.Peer.CACert, response.RecoveryPoint // the default of follow
	for _, text := range response.Unreadable {                                  // its positions still cover these messages
		r.unreadable = append(r.unreadable, fmt.Sprintf("this cluster may have the last copy of messages that the new primary cannot read "+
			"(%s); run doctor there, and repair the messages or give them up, which lets a fail-back bring them", standby.Printable(text)))
	}
	if response.CACert != nil {
		r.ownCACert = *response.CACert
	}
	return nil
}

// Exchange implements restore.Node.
func (r *remote) Exchange(ctx context.Context, method, path string, header http.Header, body io.Reader) ([]byte, error) {
	response, text, err := r.call(ctx, envelope{Method: method, Path: path, ContentType: header.Get("Content-Type")}, body)
	if err == nil && response.Status >= http.StatusMultipleChoices {
		return nil, &control.Refusal{Code: response.Status, Reason: reasonOf(response.Status, text), Body: text}
	}
	if path == exportPath && len(text) > r.expected { // a second wait for memory could deadlock
		r.memory.Charge(parsedFactor * int64(len(text)-r.expected))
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
	text, err = readJSON(from, maxResponseBytes)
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
