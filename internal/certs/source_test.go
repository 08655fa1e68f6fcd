package certs

import (
	"cmp"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

type text string

func (t text) Items(Files) []Item { return []Item{{Subject: string(t)}} }

func TestReloadIsRetriedAndNeedsNoHandshake(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "cert")
		write := func(content string) { // keeps the size and the time
			if err := cmp.Or(os.WriteFile(path, []byte(content), 0o600), os.Chtimes(path, time.Unix(1, 0), time.Unix(1, 0))); err != nil {
				t.Fatal(err)
			}
		}
		write("one")
		var failure error
		var log strings.Builder
		source, err := Open(Files{Cert: path}, slog.New(slog.NewTextHandler(&log, nil)), func(*text) (*text, error) {
			if failure != nil {
				return nil, failure
			}
			content, err := os.ReadFile(path)
			return new(text(content)), err
		})
		if err != nil {
			t.Fatal(err)
		}
		var inventory Inventory
		inventory.Add("test", source)
		expect := func(want string) {
			t.Helper()
			if s := inventory.Status()[0]; s.Items[0].Subject != want || (s.Error == "") != (failure == nil) {
				t.Fatalf("got %+v, want %q with the error %v", s, want, failure)
			}
		}

		failure = os.ErrPermission
		write("two")
		inventory.Refresh()
		inventory.Refresh()
		expect("one")
		if n := strings.Count(log.String(), "cannot reload"); n != 1 {
			t.Errorf("the failure is logged %d times", n)
		}
		failure = nil
		time.Sleep(retryInterval)
		source.Current()
		expect("two")

		go inventory.Run(t.Context())
		write("six")
		time.Sleep(2 * refreshInterval)
		expect("six")
	})
}

func TestHandshakesDoNotEachRepeatASlowFailedLoad(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		loads := 0
		source, err := Open(Files{}, nil, func(*text) (*text, error) {
			loads++
			time.Sleep(2 * retryInterval)
			return new(text("partial")), os.ErrInvalid
		})
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(retryInterval)
		for range 5 {
			source.Current()
		}
		if loads != 2 {
			t.Fatalf("got %d loads, want the first and one retry", loads)
		}

		time.Sleep(retryInterval)
		go source.Refresh()
		synctest.Wait()
		began := time.Now()
		source.Current()
		if waited := time.Since(began); waited > 0 {
			t.Errorf("a handshake waited %v for a retry", waited)
		}
		time.Sleep(2 * retryInterval) // lets the retry end
	})
}
