package amqpclient

import (
	"cmp"
	"crypto/tls"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/tlsfiles"
	"github.com/warrenmq/warren/internal/certs"
)

const (
	pemFileBytesMax = 4 << 20
	// failedLinkTime is how long a URI's files stay in the inventory after a failed attempt, which an expired certificate may have caused.
	failedLinkTime = time.Minute
)

// Certificates connects the client to a node's certificates.
type Certificates struct {
	Defaults, Defaults10 *tlsfiles.Outgoing // for AMQP 0-9-1 and AMQP 1.0
	Inventory            *certs.Inventory   // lists the files that URIs name while they are in use
	Logger               *slog.Logger
}

// uriFiles names the files of a URI. Connections with equal uriFiles share what was loaded.
type uriFiles struct {
	ca, cert, key, password string
	verifies                bool
}

type uriMaterial struct {
	certs.Material
	authorities *tlsfiles.Authorities
}

func (o *tlsOptions) files() uriFiles {
	return uriFiles{o.caCertFile, o.certFile, cmp.Or(o.keyFile, o.certFile), *cmp.Or(o.keyPassword, new("")), o.verify != "verify_none"}
}

// load reads the files. Its errors do not say whether a file is missing, unreadable or invalid. Otherwise a user without access to the
// node's file system could use URIs to probe it.
func (f uriFiles) load(*uriMaterial) (*uriMaterial, error) {
	var authorities *tlsfiles.Authorities
	if f.ca != "" {
		pem, err := readPEMFile(f.ca)
		if authorities = tlsfiles.ParseAuthorities(pem); err != nil || authorities == nil {
			return nil, errors.New("cannot load cacertfile; it must be a readable PEM file with CA certificates on every node")
		}
	}
	var own *tls.Certificate
	if f.cert != "" {
		cert, certErr := readPEMFile(f.cert)
		key, keyErr := readPEMFile(f.key)
		pair, err := tlsfiles.KeyPair(cert, key, f.password)
		if cmp.Or(certErr, keyErr, err) != nil {
			return nil, errors.New("cannot load certfile and keyfile; they must be readable PEM files with a certificate " +
				"and its key on every node, and an encrypted key needs the parameter password")
		}
		own = &pair
	}
	return &uriMaterial{certs.NewMaterial(own, authorities.CAs(), f.verifies), authorities}, nil
}

func readPEMFile(path string) ([]byte, error) {
	text, err := certs.ReadFile(path, pemFileBytesMax)
	return tlsfiles.DecodeText(text), err
}

// filesInUse releases a connection's entry in the inventory. It is nil if there is none.
type filesInUse func()

// prepare gives u and cfg the current certificates for one connection. c may be nil.
func (c *Certificates) prepare(u *URI, cfg *Config, amqp10 bool) (filesInUse, error) {
	if c == nil || !u.secure || u.Local() {
		return nil, nil
	}
	defaults := c.Defaults
	if amqp10 {
		defaults = c.Defaults10
	}
	cfg.TLS, cfg.TLSCheck = defaults.Current()
	f := u.tls.files()
	if f.ca == "" && f.cert == "" {
		return nil, nil
	}
	source, release, err := certs.Share(c.Inventory, "link_uri", f, func() (*certs.Source[uriMaterial], error) {
		return certs.Open(certs.Files{Cert: f.cert, Key: f.key, CA: f.ca}, c.Logger, f.load)
	})
	if err == nil {
		u.tls.loaded = source.Current()
	}
	return release, err
}

// afterDial schedules the release if the connection has failed.
func (f filesInUse) afterDial(err error) {
	if f != nil && err != nil {
		time.AfterFunc(failedLinkTime, f)
	}
}

func (f filesInUse) releaseWhen(closed <-chan struct{}, running *sync.WaitGroup) {
	if f != nil {
		running.Go(func() {
			<-closed
			f()
		})
	}
}
