package certs

import (
	"cmp"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/warrenmq/warren/internal/xmaps"
	"github.com/warrenmq/warren/internal/xslices"
)

// CRLCheck is RabbitMQ's option crl_check.
type CRLCheck uint8

// The values of crl_check.
const (
	CheckNone       CRLCheck = iota // false
	CheckBestEffort                 // best_effort: the whole chain, but an unknown status passes
	CheckPeer                       // peer: only the peer's own certificate
	CheckChain                      // true: the whole chain
)

// Revocation holds the settings for revocation lists.
type Revocation struct {
	Check CRLCheck
	Dirs  string // one directory per line, so that the settings stay comparable
}

// Lists checks certificates against revocation lists. They are reloaded apart from the certificates, so that a failed renewal does not
// hold up a revocation. A nil Lists accepts every certificate.
type Lists struct {
	check  CRLCheck
	source *Source[directories]

	// The CA file does not show which lists are needed, because peers can send intermediate CAs, and some of its CAs may have no peers.
	mu      sync.Mutex
	cas     *CAs
	used    map[string]bool // the issuers whose lists were applied to a peer; nil until the first peer
	unknown []verdict       // one for each CA without a usable list
}

const missingListsMax = 20 // limits Lists.unknown

const noLists = "there is no revocation list, so every peer's certificate is refused"

// Open reads the lists. It returns nil if the check is off.
func (r Revocation) Open(logger *slog.Logger) (l *Lists, err error) {
	if r.Check != CheckNone {
		l = &Lists{check: r.Check}
		load := func(previous *directories) (*directories, error) { return r.load(previous, logger) }
		if l.source, err = Open(Files{Dirs: strings.Split(r.Dirs, "\n")}, logger, load); err != nil {
			return nil, fmt.Errorf("TLS: read the revocation lists in crl_sources: %w", err)
		}
	}
	return l, nil
}

func (r Revocation) load(previous *directories, logger *slog.Logger) (*directories, error) {
	if r.Dirs == "" {
		return nil, errors.New("crl_check needs a directory")
	}
	d, err := readDirectories(strings.Split(r.Dirs, "\n"), cmp.Or(previous, new(directories)).byFile)
	switch {
	case err != nil && previous == nil:
		return nil, err
	case logger != nil && previous != nil && d.refusesAll(r.Check) && !previous.refusesAll(r.Check):
		logger.Error(noLists, "directory", r.Dirs)
	}
	return d, err
}

// Refresh implements Holder.
func (l *Lists) Refresh() {
	if l != nil {
		l.source.Refresh()
	}
}

// Status implements Holder.
func (l *Lists) Status() []Status {
	if l == nil {
		return nil
	}
	status, d := l.source.Status(), l.source.last.Load().contents
	l.mu.Lock()
	defer l.mu.Unlock()
	for i, v := range l.unknown {
		if v.lists != d {
			l.unknown[i] = d.check(v.issuance)
		}
	}
	l.unknown = xslices.Filter(l.unknown, l.reports)
	if status[0].Missing = xslices.Map(l.unknown, verdict.problem); d.refusesAll(l.check) {
		status[0].Missing = []string{noLists}
	}
	for _, list := range d.all {
		if reason := l.whyUnused(d, list); reason != "" {
			status[0].Unused = append(status[0].Unused, fmt.Sprintf("the revocation list of %q in %s %s", list.Issuer, list.file, reason))
		}
	}
	return status
}

// whyUnused says why a list lacks its intended effect, or returns "". Once its issuer has a peer, that peer's verdict covers
// the signature. An issuer that the CA file lacks can be a peer's intermediate CA, so it is not reported before the first peer.
func (l *Lists) whyUnused(d *directories, of *list) string {
	switch cas := l.cas.named(of.series.issuer); {
	case of.unusable:
		return "has an unknown critical extension, or is for attribute certificates, so it can only revoke; replace it"
	case of.scope.Indirect:
		return "is an indirect list, which applies only to its own CA's certificates; use a direct list from each CA"
	case of.base != nil && !d.inSeries(of, func(other *list) bool { return other.base == nil && of.reaches(other.Number) }):
		return fmt.Sprintf("is a delta list; add the complete list with the same scope and key, and the number %d or later", of.base)
	case l.used[of.series.issuer], len(cas) == 0 && l.used == nil, slices.ContainsFunc(cas, func(ca *x509.Certificate) bool { return of.checkSigner(ca) == nil }):
		return ""
	}
	return "is not signed by a CA of cacertfile or of a peer that may sign lists; add its signer's certificate to cacertfile, or remove the list"
}

// SetCAs takes a new version of the CA file, and stops reporting missing lists until a peer is refused again.
func (l *Lists) SetCAs(cas *CAs) {
	if l != nil {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.cas, l.used, l.unknown = cas, nil, nil
	}
}

// reports leaves out an expired list, which is reported as an Item, and for best_effort a CA without any list.
func (l *Lists) reports(v verdict) bool {
	return v.unverified || (!v.covered && !v.revoked && !v.expired && (v.listIssuer != "" || l.check != CheckBestEffort))
}

// record remembers what Status needs of a peer. An unverified list may hide a revocation, so it counts even if the status is known.
func (l *Lists) record(verdicts []verdict, known bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, v := range verdicts {
		xmaps.Put(&l.used, v.listIssuer, true)
		if l.reports(v) && (v.unverified || !known) && len(l.unknown) < missingListsMax &&
			!slices.ContainsFunc(l.unknown, func(other verdict) bool { return other.issuer.Equal(v.issuer) }) {
			l.unknown = append(l.unknown, v)
		}
	}
}

func (d *directories) refusesAll(check CRLCheck) bool {
	return len(d.all) == 0 && check != CheckBestEffort
}

// Check takes the verified chains of a peer, and the CA file. No chain may have a revoked certificate, and the status of one must be known.
func (l *Lists) Check(chains [][]*x509.Certificate, cas *CAs) (unknown error) {
	if l == nil {
		return nil
	}
	d, accepted := l.source.Current(), false
	var verdicts []verdict
	for _, chain := range chains {
		anchor := chain[len(chain)-1]
		if len(chain) == 1 { // the peer's own certificate is trusted, so only a list that it has signed can be verified
			chain = []*x509.Certificate{chain[0], chain[0]}
		}
		if l.check == CheckPeer {
			chain = chain[:2]
		}
		known := true
		for i, issuer := range chain[1:] {
			v := d.check(issuance{chain[i], issuer, anchor, cas})
			if v.revoked {
				return fmt.Errorf("the certificate %q with serial number %X is revoked by %s", v.cert.Subject, v.cert.SerialNumber, v.reason)
			}
			if verdicts = append(verdicts, v); !v.covered {
				known, unknown = false, fmt.Errorf("cannot tell whether the certificate %q was revoked: %s", v.cert.Subject, v.problem())
			}
		}
		accepted = accepted || known
	}
	if l.record(verdicts, accepted); accepted || l.check == CheckBestEffort {
		return nil
	}
	return unknown
}

// verdict is what the lists say about a certificate.
type verdict struct {
	issuance
	lists      *directories
	listIssuer string // the issuerKey of its CA; "" if that has no list
	reason     string // why its status is unknown, or the file that revokes it
	revoked    bool
	covered    bool // current lists cover it, and no unverified list names it, so it is accepted
	expired    bool // an expired list covers it
	unverified bool // a list has the issuer's name, but an unknown signer
}

func (v verdict) problem() string {
	return fmt.Sprintf("the revocation list of %q %s", v.cert.Issuer, v.reason)
}

// issuance is one link of a verified chain.
type issuance struct {
	cert, issuer *x509.Certificate
	anchor       *x509.Certificate // the end of the chain
	cas          *CAs
}

// signerOf finds the key that has signed a list. The issuer may use any of its keys (RFC 5280, section 6.3.3 f). The error says why the
// key that signed the certificate does not verify the list.
func (d *directories) signerOf(l *list, of issuance) (closest relation, err error) {
	if err = l.checkSigner(of.issuer); err == nil {
		return sameCA, nil
	}
	for _, key := range of.cas.otherKeys(of.issuer, of.anchor) {
		switch {
		case l.checkSigner(key.chain[0]) != nil:
		case d.revokesAny(key.chain):
			closest = max(closest, unrelated)
		default:
			closest = max(closest, key.relation)
		}
	}
	return closest, err
}

func (d *directories) revokesAny(chain []*x509.Certificate) bool {
	for i, issuer := range chain[1:] {
		if d.check(issuance{cert: chain[i], issuer: issuer}).revoked {
			return true
		}
	}
	return false
}

// check follows RFC 5280, section 6.3.3. Only a hold can end, so a list that is expired, replaced, out of scope or a namesake's still revokes.
func (d *directories) check(of issuance) verdict {
	v, issuer, serial := verdict{issuance: of, lists: d}, issuerKey(of.cert.Issuer), of.cert.SerialNumber.Text(16)
	reasons, suspected, unverified := uint16(0), false, ""
	for _, l := range xslices.Filter(d.all, func(l *list) bool { return l.series.issuer == issuer }) {
		v.listIssuer = issuer
		listed, coverage := l.serials[serial], l.coverage(of.cert)
		switch signer, err := d.signerOf(l, of); {
		case signer == unknownKey:
			suspected, unverified = suspected || listed >= held, fmt.Sprintf("from %s has no valid signature of that CA (%v); "+
				"add a current certificate of its signer to cacertfile, or remove the list if it is obsolete", l.ThisUpdate.UTC().Format(time.RFC3339), err)
		case signer == unrelated:
			v.reason = "has no valid signature of that CA, because its signer is revoked or has another root CA; replace it"
		case listed == revoked || (listed == held && !d.releases(l, serial)):
			return verdict{issuance: of, revoked: true, reason: l.file}
		case signer == namesake:
			v.reason = "comes from another root CA of the same name, so it can only revoke; add a list that is signed with the certificate's own CA key"
		case coverage != 0 && l.expired() && !d.continued(l, func(later *list) bool { return later.base == nil || later.reaches(l.Number) }):
			v.expired, v.reason = true, "expired at "+l.NextUpdate.UTC().Format(time.RFC3339)+"; renew it"
		default:
			reasons |= coverage
			v.reason = cmp.Or(v.reason, "does not cover it for every reason; add the CA's complete lists for its distribution points")
		}
	}
	v.covered, v.unverified = reasons == allReasons && !suspected, unverified != ""
	v.reason = cmp.Or(unverified, v.reason, "is not in crl_sources; add it")
	return v
}
