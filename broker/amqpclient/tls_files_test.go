package amqpclient

import (
	"crypto/tls"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/tlsfiles"
	"github.com/warrenmq/warren/broker/tlsfiles/tlstest"
	"github.com/warrenmq/warren/cluster/peer/memconn"
	"github.com/warrenmq/warren/internal/certs"
)

func TestFilesOfAURIAreListedWhileTheyAreInUse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir, ca, inventory := t.TempDir(), tlstest.NewCA(t), new(certs.Inventory)
		files := tlsfiles.Files{CA: filepath.Join(dir, "ca"), Cert: filepath.Join(dir, "cert"), Key: filepath.Join(dir, "key")}
		ca.Write(t, files, "ann", time.Now())
		owner := &Certificates{Defaults: must(tlsfiles.Client{}.Open(nil)), Inventory: inventory}
		network := memconn.New()
		listener := must(network.Listen("server:5671"))
		defer listener.Close()
		dial := func(host string) (*Conn, error) {
			client := must(network.Dialer("client")(t.Context(), "server:5671"))
			go newScript(t, tls.Server(must(listener.Accept()), must(files.Config()))).greet()
			return Dial(t.Context(), mustParse(t, "amqps://"+host+"?cacertfile="+files.CA), Config{Dialer: dialerOf(client), Certificates: owner})
		}
		expect := func(want int) {
			t.Helper()
			synctest.Wait()
			if got := inventory.Status(); len(got) != want {
				t.Fatalf("got %+v, want %d entries", got, want)
			}
		}
		for _, conn := range []*Conn{must(dial("localhost")), must(dial("localhost"))} {
			expect(1)
			conn.Abort()
		}
		expect(0)
		if _, err := dial("other"); err == nil {
			t.Fatal("a certificate for another host is accepted")
		}
		expect(1)
		time.Sleep(failedLinkTime)
		expect(0)
	})
}
