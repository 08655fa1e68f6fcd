package failback

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/backup"
	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/internal/health"
	"github.com/warrenmq/warren/internal/standby"
	"github.com/warrenmq/warren/internal/standby/pair"
)

// loopback is a link to a Server, which has the virtual host "/" and its queue "old".
type loopback struct {
	primary pair.State
	err     error

	api      http.HandlerFunc // if nil, the API returns the body of each request
	retained map[string]*mqttstate.Retained
	problems []health.Problem
}

type response struct{ bytes.Buffer }

func (*response) Flush() error { return nil }

func (l *loopback) Current(context.Context) (pair.State, error) { return l.primary, nil }

func (l *loopback) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if l.api != nil {
		l.api(w, r)
		return
	}
	_, _ = io.Copy(w, r.Body)
}

func (l *loopback) Call(ctx context.Context, peer pair.Peer, name string, request []byte) (io.ReadCloser, error) {
	return l.Send(ctx, peer, name, bytes.NewReader(request))
}

func (l *loopback) Send(ctx context.Context, _ pair.Peer, _ string, request io.Reader) (io.ReadCloser, error) {
	if l.err != nil {
		return nil, l.err
	}
	var out response
	return io.NopCloser(&out), Server{
		Store: l, API: l, Exists: func(vhost, queue string) bool { return vhost == "/" && (queue == "" || queue == "old") },
		Retained: func(_ context.Context, _, topic string) (*mqttstate.Retained, error) { return l.retained[topic], nil },
		Problems: func(context.Context) []health.Problem { return l.problems },
	}.Serve(ctx, request, &out)
}

func newRemote() (*remote, *loopback) {
	l := &loopback{primary: pair.State{ID: "p", Role: pair.Primary, Generation: 2, Peer: pair.Peer{CACert: "ca"}}}
	return &remote{caller: l, fenced: &pair.State{ID: "p", Role: pair.Fenced, Generation: 2}}, l
}

func emptyBackup(t *testing.T, definitions []byte) string {
	var file bytes.Buffer
	w, err := backup.NewWriter(&file, backup.Header{Definitions: definitions})
	if err != nil || w.Close() != nil {
		t.Fatal(err)
	}
	return file.String()
}

func TestTheLinkMayOnlyAppend(t *testing.T) {
	for _, c := range []struct {
		method, path, body string
		permitted          bool
	}{
		{"GET", "/api/definitions?exact=true", "", true},
		{"POST", beginPath, `{"queues":[{"name":"q","append":true}]}`, true},
		{"POST", importPath, `{"queues":[{"name":"q","vhost":"/"}],"vhosts":[{"name":"new"}]}`, true},
		{"POST", importPath, `{"bindings":[{"destination":"mqtt-subscription-cqos1","destination_type":"queue"}]}`, true},
		{"POST", messagesPath, emptyBackup(t, standby.MarkUnreplicated([]byte("{}"))), true},

		{"GET", "/api/warren/vhosts/%2F/amqp", "", false},
		{"DELETE", "/api/queues/%2F/q", "", false},
		{"POST", "/api/warren/restore/delete", "{}", false},
		{"POST", beginPath, `{"queues":[{"name":"q"}]}`, false},
		{"POST", importPath, `{"queues":[],"users":[{"name":"eve"}]}`, false},
		{"POST", importPath, `{"vhosts":[{"name":"/","limits":{"max-queues":0}}]}`, false},
		{"POST", importPath, `{"vhosts":[{"name":"new","escaped":{"name":"%2F"}}]}`, false},
		{"POST", importPath, `{"queues":[{"name":"old","vhost":"/","paused":true}]}`, false},
		{"POST", importPath, `{"bindings":[{"destination":"q","destination_type":"queue"}]}`, false},
		{"POST", importPath, `{"bindings":[{"destination":"mqtt-share-x","destination_type":"exchange"}]}`, false},
		{"POST", importPath, "{}" + strings.Repeat(" ", maxInspectedBytes), false},
		{"POST", beginPath, "{}" + strings.Repeat(" ", maxInspectedBytes), false},
		{"POST", importPath, `[`, false},
		{"POST", messagesPath, emptyBackup(t, []byte("{}")), false},
	} {
		r, _ := newRemote()
		got, err := r.Exchange(t.Context(), c.method, c.path, nil, strings.NewReader(c.body))
		refused := errors.Is(err, standby.ErrInvalid) || errors.Is(err, standby.ErrConflict)
		if c.permitted != (err == nil && string(got) == c.body) || c.permitted == refused {
			t.Errorf("%s %s %.100q: got %.100q, %v", c.method, c.path, c.body, got, err)
		}
	}
}

func TestOnlyTheFencedPeerMayFailBack(t *testing.T) {
	r, _ := newRemote()
	if err := r.open(t.Context()); err != nil || r.ownCACert != "ca" {
		t.Errorf("got %q, %v", r.ownCACert, err)
	}
	for name, change := range map[string]func(*pair.State){
		"another pair":        func(s *pair.State) { s.ID = "other" },
		"another generation":  func(s *pair.State) { s.Generation = 4 },
		"a fenced primary":    func(s *pair.State) { s.Role = pair.Fenced },
		"a peer that follows": func(s *pair.State) { s.Peer.Role, s.Peer.Generation = pair.Standby, 2 },
	} {
		r, l := newRemote()
		change(&l.primary)
		if _, err := r.Exchange(t.Context(), "POST", checkPath, nil, nil); !errors.Is(err, standby.ErrConflict) {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func TestAnOlderPrimaryLeadsToTheManualSteps(t *testing.T) {
	r, l := newRemote()
	l.err = standby.ErrUnknownCall
	if err := r.open(t.Context()); !errors.Is(err, standby.ErrConflict) || !strings.Contains(err.Error(), standby.ManualFailback) {
		t.Errorf("got %v", err)
	}
}

func TestTheOwnCertificateDefaultsToThePeersOnlyIfThePairIsForgotten(t *testing.T) {
	for forgotten, want := range map[bool]string{false: "", true: "private"} {
		r, l := newRemote()
		r.fenced.Peer.CACert, l.primary.Peer.CACert = "private", ""
		if forgotten {
			l.primary = pair.State{Forgotten: pair.Forgotten{ID: "p", Generation: 2}}
		}
		if err := r.open(t.Context()); err != nil || r.ownCACert != want {
			t.Errorf("forgotten: %t: got %q, %v", forgotten, r.ownCACert, err)
		}
	}
}
