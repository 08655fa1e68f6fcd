package certs

import (
	"crypto/tls"
	"crypto/x509"
	"slices"
)

// Material is one side's certificate and CA file. Embed it to implement Contents.
type Material struct {
	Pair *tls.Certificate // with its completed chain; nil if there is none
	CAs  *CAs

	own, authorities []Item
}

// NewMaterial completes the chain of pair from cas. Either may be nil. verifies says whether cas also verify peers.
func NewMaterial(pair *tls.Certificate, cas *CAs, verifies bool) Material {
	m := Material{CAs: cas}
	var top *x509.Certificate
	if pair != nil {
		for _, der := range pair.Certificate {
			if cert, err := x509.ParseCertificate(der); err == nil { // peers may accept an issuer that crypto/x509 cannot parse
				m.own, top = append(m.own, itemOf(Certificate, "", cert)), cert
			}
		}
		m.Pair = new(cas.Complete(*pair))
	}
	if cas == nil {
		return m
	}
	issuers := cas.issuers(top)
	for _, ca := range cas.All {
		item := itemOf(Authority, "", ca)
		item.Idle = !slices.Contains(issuers, ca) && (!verifies || len(cas.All) > bundleSize || cas.reissued(ca))
		m.authorities = append(m.authorities, item)
	}
	return m
}

// Items implements Contents.
func (m Material) Items(files Files) []Item {
	items := make([]Item, 0, len(m.own)+len(m.authorities))
	for _, item := range m.own {
		item.File = files.Cert
		items = append(items, item)
	}
	for i, item := range m.authorities {
		item.File = files.CA
		if item.Idle && m.CAs.used[i].Load() {
			item.Idle = m.CAs.reissued(m.CAs.All[i])
		}
		items = append(items, item)
	}
	return items
}
