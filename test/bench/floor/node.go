//go:build linux

package floor

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"math/big"
	"net"
	"os"
	"strings"

	"golang.org/x/sys/unix"
)

// The environment of a node.
const (
	logVariable       = "BENCH_FLOOR_LOG"
	followersVariable = "BENCH_FLOOR_FOLLOWERS" // addresses, separated by spaces; empty on a follower
)

const (
	listenerFD = 3
	logSize    = 4 << 20
	pageSize   = 4 << 10
)

// ServeIfNode returns at once, unless Start started this process. It then serves as a node until it is killed or fails.
func ServeIfNode() {
	path := os.Getenv(logVariable)
	if path == "" {
		return
	}
	if err := serve(path, strings.Fields(os.Getenv(followersVariable))); err != io.EOF { // EOF: another node was killed first
		fmt.Fprintln(os.Stderr, "floor:", err)
	}
	os.Exit(1)
}

// serve answers each message of one connection with one byte, after the node and its followers have synced the message.
func serve(path string, followerAddrs []string) error {
	log, err := createLog(path)
	if err != nil {
		return err
	}
	var followers []net.Conn
	for _, addr := range followerAddrs {
		// Only the cost of encryption matters here, and the peer is a sibling process on the loopback interface.
		f, err := tls.Dial("tcp", addr, &tls.Config{InsecureSkipVerify: true})
		if err != nil {
			return err
		}
		followers = append(followers, f)
	}
	conn, err := accept(len(followers) == 0)
	if err != nil {
		return err
	}
	message := make([]byte, messageSize)
	for offset := int64(0); ; offset = (offset + messageSize) % logSize {
		if _, err := io.ReadFull(conn, message); err != nil {
			return err
		}
		if err := commit(message, log, offset, followers); err != nil {
			return err
		}
		if _, err := conn.Write(message[:1]); err != nil {
			return err
		}
	}
}

func commit(message []byte, log *os.File, offset int64, followers []net.Conn) error {
	for _, f := range followers {
		if _, err := f.Write(message); err != nil {
			return err
		}
	}
	if _, err := log.WriteAt(message, offset); err != nil {
		return err
	}
	if err := unix.Fdatasync(int(log.Fd())); err != nil {
		return err
	}
	for _, f := range followers {
		if _, err := io.ReadFull(f, message[:1]); err != nil {
			return err
		}
	}
	return nil
}

// createLog fills a file with zeros, because overwriting is the cheapest write to sync: it changes no metadata. It writes single pages,
// because a large write leaves large pages in the page cache, which make each small write more expensive.
func createLog(path string) (*os.File, error) {
	f, err := os.Create(path)
	if err != nil {
		return nil, err
	}
	page := make([]byte, pageSize)
	for range logSize / pageSize {
		if _, err := f.Write(page); err != nil {
			return nil, err
		}
	}
	return f, f.Sync()
}

func accept(withTLS bool) (net.Conn, error) {
	listener, err := net.FileListener(os.NewFile(listenerFD, "listener"))
	if err != nil {
		return nil, err
	}
	conn, err := listener.Accept()
	if err != nil || !withTLS {
		return conn, err
	}
	public, private, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		return nil, err
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(1)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	if err != nil {
		return nil, err
	}
	return tls.Server(conn, &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: private}}}), nil
}
