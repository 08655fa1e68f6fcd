// Package testcontainers starts Warren's image with the RabbitMQ module of Testcontainers for Go. It is a separate module, so that the
// product does not depend on Docker's client. The parent package runs it, and sets WARREN_IMAGE and WARREN_NETWORK.
package testcontainers

import (
	"crypto/tls"
	"crypto/x509"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"
	tc "github.com/testcontainers/testcontainers-go"
	"github.com/testcontainers/testcontainers-go/modules/rabbitmq"
	"github.com/testcontainers/testcontainers-go/network"
)

const queue = "orders"

func TestPlainAMQP(t *testing.T) {
	url, err := start(t, rabbitmq.WithAdminUsername("app"), rabbitmq.WithAdminPassword("secret")).AmqpURL(t.Context())
	must(t, err)
	ch := connect(t, url, nil)
	_, err = ch.QueueDeclare(queue, true, false, false, false, nil)
	must(t, err)
	passMessage(t, ch)
}

func TestTLS(t *testing.T) {
	ca, cert, key, config := certificate(t)
	settings := rabbitmq.SSLSettings{
		CACertFile: ca, CertFile: cert, KeyFile: key, VerificationMode: rabbitmq.SSLVerificationModePeer, FailIfNoCert: true, VerificationDepth: 1,
	}
	checkMutualTLS(t, start(t, rabbitmq.WithSSL(settings)), config)
}

// The Java module configures TLS with these variables.
func TestTLSFromVariables(t *testing.T) {
	ca, cert, key, config := certificate(t)
	const caPath, certPath, keyPath = "/etc/rabbitmq/ca_cert.pem", "/etc/rabbitmq/rabbitmq_cert.pem", "/etc/rabbitmq/rabbitmq_key.pem"
	files := tc.WithFiles(
		tc.ContainerFile{HostFilePath: ca, ContainerFilePath: caPath, FileMode: 0o644},
		tc.ContainerFile{HostFilePath: cert, ContainerFilePath: certPath, FileMode: 0o644},
		tc.ContainerFile{HostFilePath: key, ContainerFilePath: keyPath, FileMode: 0o644},
	)
	checkMutualTLS(t, start(t, files, tc.WithEnv(map[string]string{
		"RABBITMQ_SSL_CACERTFILE": caPath, "RABBITMQ_SSL_CERTFILE": certPath, "RABBITMQ_SSL_KEYFILE": keyPath,
		"RABBITMQ_SSL_VERIFY": "verify_peer", "RABBITMQ_SSL_FAIL_IF_NO_PEER_CERT": "true", "RABBITMQ_SSL_DEPTH": "1",
	})), config)
}

func TestQueueDeclaredWithRabbitmqadmin(t *testing.T) {
	declare := tc.NewRawCommand([]string{"rabbitmqadmin", "declare", "queue", "name=" + queue, "durable=true"})
	url, err := start(t, tc.WithAfterReadyCommand(declare)).AmqpURL(t.Context())
	must(t, err)
	passMessage(t, connect(t, url, nil))
}

func start(t *testing.T, options ...tc.ContainerCustomizer) *rabbitmq.RabbitMQContainer {
	t.Helper()
	options = append(options, network.WithNetworkName(nil, os.Getenv("WARREN_NETWORK")))
	container, err := rabbitmq.Run(t.Context(), os.Getenv("WARREN_IMAGE"), options...)
	tc.CleanupContainer(t, container)
	must(t, err)
	return container
}

// certificate creates a CA, and a certificate for both the server and the client. It returns the files and the client's configuration.
func certificate(t *testing.T) (ca, cert, key string, config *tls.Config) {
	t.Helper()
	dir := t.TempDir()
	cert, key = filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem")
	ca, caKey := filepath.Join(dir, "ca.pem"), filepath.Join(dir, "ca.key")
	must(t, exec.Command("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes",
		"-subj", "/CN=ca", "-keyout", caKey, "-out", ca).Run())
	must(t, exec.Command("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes", "-CA", ca, "-CAkey", caKey,
		"-subj", "/CN=localhost", "-addext", "subjectAltName=DNS:localhost", "-keyout", key, "-out", cert).Run())
	pair, err := tls.LoadX509KeyPair(cert, key)
	must(t, err)
	config = &tls.Config{ServerName: "localhost", RootCAs: x509.NewCertPool(), Certificates: []tls.Certificate{pair}}
	root, err := os.ReadFile(ca)
	must(t, err)
	config.RootCAs.AppendCertsFromPEM(root)
	return ca, cert, key, config
}

func checkMutualTLS(t *testing.T, container *rabbitmq.RabbitMQContainer, config *tls.Config) {
	t.Helper()
	url, err := container.AmqpsURL(t.Context())
	must(t, err)
	ch := connect(t, url, config)
	_, err = ch.QueueDeclare(queue, true, false, false, false, nil)
	must(t, err)
	passMessage(t, ch)
	if conn, err := amqp.DialTLS(url, &tls.Config{ServerName: config.ServerName, RootCAs: config.RootCAs}); err == nil {
		conn.Close()
		t.Error("a client without a certificate could connect")
	}
}

func connect(t *testing.T, url string, config *tls.Config) *amqp.Channel {
	t.Helper()
	conn, err := amqp.DialTLS(url, config)
	must(t, err)
	t.Cleanup(func() { conn.Close() })
	ch, err := conn.Channel()
	must(t, err)
	return ch
}

func passMessage(t *testing.T, ch *amqp.Channel) {
	t.Helper()
	deliveries, err := ch.ConsumeWithContext(t.Context(), queue, "", true, false, false, false, nil)
	must(t, err)
	must(t, ch.Publish("", queue, false, false, amqp.Publishing{Body: []byte("an order")}))
	if d := <-deliveries; string(d.Body) != "an order" {
		t.Errorf("received %q", d.Body)
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
