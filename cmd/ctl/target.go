package ctl

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/broker/management"
	"github.com/warrenmq/warren/broker/tlsfiles"
	"github.com/warrenmq/warren/cmd/control"
)

// defaultNodeName is RabbitMQ's default node name. Scripts pass it to mean the local node.
const defaultNodeName = "rabbit"

// target holds the flags for selecting a node and connecting to it.
type target struct {
	data string // the data directory of a node on this machine
	node string // node name, in the form that RabbitMQ's tools accept

	url, username, password, passwordFile string
	ca, cert, key                         string
	insecure                              bool

	env      func(string) string
	overHTTP bool // true once the node has been selected by its URL
}

func (t *target) flags(f *pflag.FlagSet, env func(string) string) {
	t.env = env
	f.StringVarP(&t.node, "node", "n", "", "name of the target node, such as n1 or rabbit@host (default: the local node)")
	f.StringVar(&t.data, "data", env("WARREN_DATA"), "data directory of the local node, which contains its control socket (env WARREN_DATA)")
	f.StringVar(&t.url, "url", env("WARREN_URL"), "HTTP API address of a node, such as https://user:password@host:15671 (env WARREN_URL)")
	f.StringVar(&t.username, "username", env("WARREN_USERNAME"), "username for a remote node (env WARREN_USERNAME)")
	f.StringVar(&t.password, "password", "", "password for a remote node; prefer --password-file or WARREN_PASSWORD, because other users can see command lines")
	f.StringVar(&t.passwordFile, "password-file", env("WARREN_PASSWORD_FILE"), "file that contains the password for a remote node (env WARREN_PASSWORD_FILE)")
	f.StringVar(&t.ca, "cacert", env("WARREN_CACERT"), "PEM file of CA certificates used to verify the node's certificate (env WARREN_CACERT)")
	f.StringVar(&t.cert, "cert", env("WARREN_CERT"), "PEM file of the TLS client certificate (env WARREN_CERT)")
	f.StringVar(&t.key, "key", env("WARREN_KEY"), "PEM file of the private key for --cert (env WARREN_KEY)")
	f.BoolVar(&t.insecure, "insecure", false, "do not verify the node's TLS certificate")
	for _, name := range []string{"data", "url", "username", "password-file", "cacert", "cert", "key"} {
		f.Lookup(name).DefValue = "" // hide this default from the help, because it comes from the environment and may contain a password
	}
}

// find selects the node and returns a client for it.
func (t *target) find() (*control.Client, error) {
	if t.url != "" {
		return t.remote(t.url)
	}
	wanted := cmp.Or(t.node, t.env("RABBITMQ_NODENAME"))
	local := t.dataDir()
	if wanted == "" || isNamed(local, wanted) {
		return control.NewClient(local), nil
	}
	parent := filepath.Dir(filepath.Clean(local))
	beside, err := fs.Glob(os.DirFS(parent), "*/node.json") // the nodes of a local cluster have sibling data directories
	if err != nil {
		return nil, fmt.Errorf("look for other data directories next to %s: %w", local, err)
	}
	for _, file := range beside {
		if dir := filepath.Join(parent, filepath.Dir(file)); isNamed(dir, wanted) {
			return control.NewClient(dir), nil
		}
	}
	_, host, _ := strings.Cut(wanted, "@")
	switch name, _ := os.Hostname(); {
	case t.node == "", t.node == defaultNodeName, host == "localhost", management.SameHost(host, name):
		return control.NewClient(local), nil // no node was named, or the node name refers to this machine
	case t.username == "":
		return nil, &failure{code: exitUnavailable, text: fmt.Sprintf(
			"Node %s was not found on this machine. To reach a remote node over HTTP, pass --url, or pass --username and a password.", wanted)}
	}
	return t.remote("http://" + net.JoinHostPort(cmp.Or(host, wanted), "15672"))
}

// dataDir returns the local node's data directory. It tries the default directories of `warren server`, of packaged installations (OS
// packages and container images) and of `warren dev`, in that order. It picks the first directory with a running node. If no node is
// running, it picks the first directory that a node has used before.
func (t *target) dataDir() string {
	if t.data != "" {
		return t.data
	}
	first := configuredDataDir()
	if first == "" {
		host, _ := control.HostName()
		first = filepath.Join("data", cmp.Or(t.env("WARREN_NAME"), host))
	}
	for _, file := range []string{control.Socket, "node.json"} {
		for _, dir := range []string{first, "/var/lib/warren", filepath.Join("data", "node1")} {
			if _, err := os.Stat(filepath.Join(dir, file)); err == nil {
				return dir
			}
		}
	}
	return first
}

// isNamed reports whether a data directory belongs to the named node. The name may have a prefix such as "rabbit@".
func isNamed(dir, name string) bool {
	b, err := os.ReadFile(filepath.Join(dir, "node.json"))
	var node struct{ Name string }
	if err != nil || json.Unmarshal(b, &node) != nil {
		return false
	}
	host, err := control.HostName()
	return management.MatchesNodeName(node.Name, name) || (err == nil && node.Name == name+"@"+host) // "name" alone means name@<host name>
}

func (t *target) remote(address string) (*control.Client, error) {
	t.overHTTP = true
	secure, err := t.tls()
	if err != nil {
		return nil, err
	}
	password, err := t.userPassword()
	if err != nil {
		return nil, err
	}
	if u, err := url.Parse(address); err == nil {
		switch _, has := u.User.Password(); {
		case t.username != "": // the flag overrides the URL's user
			u.User = url.UserPassword(t.username, password)
		case u.User != nil && !has:
			u.User = url.UserPassword(u.User.Username(), password)
		}
		address = u.String()
	}
	c, err := control.NewRemote(address, secure)
	if err != nil {
		return nil, &failure{code: exitUsage, text: err.Error()}
	}
	return c, nil
}

// userPassword returns the password from the flags or the environment.
func (t *target) userPassword() (string, error) {
	password := t.password
	if password == "" && t.passwordFile != "" {
		b, err := tlsfiles.ReadText(t.passwordFile)
		if err != nil {
			return "", fmt.Errorf("cannot read --password-file: %w", err)
		}
		password = strings.TrimRight(string(b), "\r\n")
	}
	return cmp.Or(password, t.env("WARREN_PASSWORD")), nil
}

func (t *target) tls() (*tls.Config, error) {
	cfg := &tls.Config{MinVersion: tls.VersionTLS12, InsecureSkipVerify: t.insecure}
	if t.ca != "" {
		b, err := tlsfiles.ReadText(t.ca)
		if err != nil {
			return nil, fmt.Errorf("cannot read --cacert: %w", err)
		}
		cfg.RootCAs = x509.NewCertPool()
		if !cfg.RootCAs.AppendCertsFromPEM(b) {
			return nil, fmt.Errorf("--cacert: %s contains no PEM certificate", t.ca)
		}
	}
	if (t.cert == "") != (t.key == "") {
		return nil, errors.New("--cert and --key must be used together")
	}
	if t.cert != "" {
		pair, err := tlsfiles.LoadKeyPair(t.cert, t.key)
		if err != nil {
			return nil, fmt.Errorf("cannot load the client certificate from --cert and --key: %w", err)
		}
		cfg.Certificates = []tls.Certificate{pair}
	}
	return cfg, nil
}
