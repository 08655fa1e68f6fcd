package certs

import (
	"cmp"
	"crypto/x509"
	"strings"
	"time"
)

// Files names the files of a Source. Each may be empty.
type Files struct {
	Cert, Key, CA string
	Dirs          []string // of revocation lists
}

// Name returns the file that stands for all of them in logs and reports.
func (f Files) Name() string { return cmp.Or(f.Cert, f.CA, strings.Join(f.Dirs, ",")) }

// Status describes what is in use from a set of files.
type Status struct {
	Use string // set by the Inventory
	Files
	Items []Item
	Error string // why the files cannot be loaded as they are now; "" if they are in use

	Missing []string // describes each revocation list for lack of which peers are refused, or are not checked
	Unused  []string // describes each revocation list that is loaded, but lacks its intended effect
}

// Kind is the kind of an Item. It is also a label of a metric.
type Kind string

// The kinds.
const (
	Certificate    Kind = "certificate" // from the certificate file
	Authority      Kind = "ca"          // from the CA file
	RevocationList Kind = "crl"
)

// Item is a certificate or a revocation list.
type Item struct {
	Kind                Kind
	File                string
	Subject             string // for a list, its issuer
	NotBefore, NotAfter time.Time
	Idle                bool // a CA on which nothing is known to depend
}

func itemOf(kind Kind, file string, c *x509.Certificate) Item {
	return Item{Kind: kind, File: file, Subject: c.Subject.String(), NotBefore: c.NotBefore, NotAfter: c.NotAfter}
}
