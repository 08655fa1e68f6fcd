package roles

import (
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/warrenmq/warren/internal/standby"
)

// logBuffer collects a site's log.
type logBuffer struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *logBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *logBuffer) count(text string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Count(l.text.String(), text)
}

// followWithStoppedURL makes b the standby of a, and gives it a second URL at which no node runs.
func followWithStoppedURL(t *testing.T, b *site) {
	r := b.request()
	r.URLs = append(r.URLs, "http://nowhere")
	b.mustFollow(t, r)
}

func TestTheLogNamesARefusedLoginOnce(t *testing.T) {
	withSites(t, func(t *testing.T, a, b *site) {
		followWithStoppedURL(t, b)
		a.refusesLogins.Store(true)
		time.Sleep(2 * time.Minute)
		if got := b.log.count("refused the login"); got != 1 {
			t.Errorf("the log names the refusal %d times, want once", got)
		}
	})
}

func TestASwitchoverNamesARefusedLoginOnANodeThatMakesNoCalls(t *testing.T) {
	withSites(t, func(t *testing.T, a, b *site) {
		followWithStoppedURL(t, b)
		b.deposed.Store(true)
		time.Sleep(time.Minute)
		if err := b.exchange(t.Context(), b.Get()); err != nil { // its last call has succeeded, at the first URL
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		a.refusesLogins.Store(true)
		_, err := b.Switchover(t.Context(), standby.SwitchoverRequest{})
		refused(t, err, "refused the login")
	})
}
