package logs

import (
	"bytes"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// stalledOutput blocks every write until resume is closed.
type stalledOutput struct {
	resume chan struct{}
	mu     sync.Mutex
	buf    bytes.Buffer
}

func (s *stalledOutput) Write(b []byte) (int, error) {
	<-s.resume
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.buf.Write(b)
}

func (s *stalledOutput) String() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.buf.String()
}

func openStalled(t *testing.T) (*Logs, *stalledOutput) {
	out := &stalledOutput{resume: make(chan struct{})}
	l, err := Open(Config{Console: out})
	if err != nil {
		t.Fatal(err)
	}
	return l, out
}

func TestAStalledOutputDoesNotBlockTheLogger(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, out := openStalled(t)
		time.AfterFunc(time.Minute, func() { close(out.resume) })
		began := time.Now()
		for i := range 100 {
			l.Logger().Info(fmt.Sprint("line", i))
		}
		if took := time.Since(began); took > 200*time.Millisecond {
			t.Errorf("logging took %v", took)
		}
		time.Sleep(2 * time.Minute)
		l.Logger().Info("line100")
		lines := strings.Split(strings.TrimSpace(out.String()), "\n")
		for i := range 101 {
			if len(lines) != 101 || !strings.HasSuffix(lines[i], fmt.Sprint("line", i)) {
				t.Fatalf("want all lines in order, got:\n%s", out)
			}
		}
	})
}

func TestLinesThatOverflowTheBufferAreCountedAsLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, out := openStalled(t)
		time.AfterFunc(time.Minute, func() { close(out.resume) })
		const lines = 30
		for range lines {
			l.Logger().Info(strings.Repeat("x", 100<<10))
		}
		time.Sleep(2 * time.Minute)
		kept := strings.Count(out.String(), "\n")
		l.Logger().Info("again")
		if want := fmt.Sprintf("lines=%d\n", lines-kept); kept > 11 || !strings.HasSuffix(out.String(), want) {
			t.Errorf("%d lines were kept, want at most 11 and a last line that ends in %q", kept, want)
		}
	})
}

func TestCloseWaitsForAStalledOutputOnlyBriefly(t *testing.T) {
	for stall, flushed := range map[time.Duration]bool{500 * time.Millisecond: true, time.Minute: false} {
		synctest.Test(t, func(t *testing.T) {
			l, out := openStalled(t)
			time.AfterFunc(stall, func() { close(out.resume) })
			began := time.Now()
			l.Logger().Info("last")
			err := l.Close()
			if took := time.Since(began); took > 2*time.Second || (err == nil) != flushed || strings.Contains(out.String(), "last") != flushed {
				t.Errorf("stall of %v: Close returned %v after %v, output %q", stall, err, took, out)
			}
			time.Sleep(stall)
		})
	}
}
