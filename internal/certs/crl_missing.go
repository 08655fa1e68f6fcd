package certs

import (
	"errors"
	"fmt"
	"slices"
	"sync"
)

// missingListsMax limits the CAs that missingLists remembers.
const missingListsMax = 20

// unknownStatus is the error for a certificate that no current list covers, or whose CA has a list that cannot be verified.
type unknownStatus struct {
	issuance
	reason     string
	expired    bool // an expired list covers it
	ignored    bool // a list has the issuer's name, but an unrelated signer
	unverified bool // a list has the issuer's name, but an unknown signer
	covered    bool // a current list covers it, and no unverified list names it, so it is accepted
}

func (u *unknownStatus) Error() string {
	return fmt.Sprintf("cannot tell whether the certificate %q was revoked: %s", u.cert.Subject, u.problem())
}

func (u *unknownStatus) problem() string {
	return fmt.Sprintf("the revocation list of %q %s", u.cert.Issuer, u.reason)
}

// missingLists remembers one certificate for each CA without a usable list. The CA file does not show which lists are needed,
// because peers can send intermediate CAs, and some of its CAs may have no peers.
type missingLists struct {
	optional bool // best_effort: a list may be absent, but the operator relies on one that is there

	mu      sync.Mutex
	refused []*unknownStatus
	checked *directories // the lists that all of refused were last checked against
}

func (m *missingLists) add(refusals ...error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, refusal := range refusals {
		m.addLocked(refusal)
	}
}

// reports leaves out an expired list, which is reported as an Item.
func (m *missingLists) reports(u *unknownStatus) bool {
	return u.unverified || (!u.expired && (u.ignored || !m.optional))
}

func (m *missingLists) addLocked(refusal error) {
	u, ok := errors.AsType[*unknownStatus](refusal)
	if ok && m.reports(u) && len(m.refused) < missingListsMax &&
		!slices.ContainsFunc(m.refused, func(other *unknownStatus) bool { return other.issuer.Equal(u.issuer) }) {
		m.refused, m.checked = append(m.refused, u), nil
	}
}

func (m *missingLists) clear() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.refused = nil
}

// from describes the lists that are still missing from d, and forgets the others.
func (m *missingLists) from(d *directories) (problems []string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if earlier := m.refused; m.checked != d {
		m.refused = nil
		for _, u := range earlier {
			m.addLocked(d.check(u.issuance))
		}
		m.checked = d
	}
	for _, u := range m.refused {
		problems = append(problems, u.problem())
	}
	return problems
}
