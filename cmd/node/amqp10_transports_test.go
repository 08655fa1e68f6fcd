package node_test

import (
	"crypto/tls"
	"net"
	"path/filepath"
	"testing"
	"time"

	"github.com/Azure/go-amqp"

	"github.com/warrenmq/warren/broker/tlsfiles"
	"github.com/warrenmq/warren/broker/tlsfiles/tlstest"
	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/cmd/plugins"
	"github.com/warrenmq/warren/test/live"
)

// The message is large enough to span several frames in each direction.
func TestAMQP10IsServedOnEveryTransport(t *testing.T) {
	t.Parallel()
	dir, ca := t.TempDir(), tlstest.NewCA(t)
	files := tlsfiles.Files{Cert: filepath.Join(dir, "cert.pem"), Key: filepath.Join(dir, "key.pem"), CA: filepath.Join(dir, "ca.pem")}
	ca.Write(t, files, "n1", time.Now())
	protocols := node.Protocols{Plugins: []string{plugins.WebAMQP}}
	protocols.WebAMQP.Listen, protocols.WebAMQP.TLSListen = "127.0.0.1:0", "127.0.0.1:0"
	n := live.Start(t, node.Config{TLS: files, TLSListen: "127.0.0.1:0", Protocols: protocols}, "n1")[0]
	listed := listeners(t, n)
	body := make([]byte, 300<<10)
	for i := range body {
		body[i] = byte(i % 251)
	}
	for name, address := range map[string]string{
		"TCP": listed["amqp"], "TLS": listed["amqp/ssl"], "WebSocket": n.HTTP, "WS": listed["http/web-amqp"], "WSS": listed["https/web-amqp"],
	} {
		t.Run(name, func(t *testing.T) {
			check := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			socket, err := net.Dial("tcp", address)
			check(err)
			defer socket.Close()
			if name == "TLS" || name == "WSS" {
				socket = tls.Client(socket, &tls.Config{RootCAs: ca.Roots(), ServerName: "localhost"})
			}
			if path := map[string]string{"WebSocket": "/ws/amqp", "WS": "/ws", "WSS": "/ws"}[name]; path != "" {
				socket, err = upgrade(socket, "ws://"+address+path, "amqp")
				check(err)
			}
			ctx := t.Context()
			conn, err := amqp.NewConn(ctx, socket, &amqp.ConnOptions{SASLType: amqp.SASLTypePlain("guest", "guest"), MaxFrameSize: 4096})
			check(err)
			session, err := conn.NewSession(ctx, nil)
			check(err)
			sender, err := session.NewSender(ctx, name, nil)
			check(err)
			check(sender.Send(ctx, amqp.NewMessage(body), nil))
			receiver, err := session.NewReceiver(ctx, "/queues/"+name, nil)
			check(err)
			m, err := receiver.Receive(ctx, nil)
			check(err)
			if string(m.GetData()) != string(body) {
				t.Errorf("received a different body, of %d bytes", len(m.GetData()))
			}
			check(receiver.AcceptMessage(ctx, m))
			check(conn.Close())
		})
	}
}
