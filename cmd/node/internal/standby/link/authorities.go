package link

import (
	"sync"

	"github.com/warrenmq/warren/internal/certs"
)

// authoritiesName stands for a file in reports. The other cluster's CAs are part of the pair's replicated state.
const authoritiesName = "CA given to warrenctl follow"

// trustCache holds the parsed form of the last CA text.
type trustCache struct {
	mu    sync.Mutex
	text  string
	trust *certs.Trust
}

// get returns nil if text has no certificate.
func (t *trustCache) get(text string) *certs.Trust {
	t.mu.Lock()
	defer t.mu.Unlock()
	if text != t.text {
		t.text, t.trust = text, nil
		if cas := certs.ParseCAs([]byte(text)); cas != nil {
			t.trust = certs.NewTrust(cas)
		}
	}
	return t.trust
}

// Authorities returns the holder of the CAs that verify the other cluster. caCert returns their current text.
func (c *Caller) Authorities(caCert func() string) certs.Holder { return authorities{&c.trust, caCert} }

type authorities struct {
	cache  *trustCache
	caCert func() string
}

func (authorities) Refresh() {} // there is no file

func (a authorities) Status() []certs.Status {
	trust, files := a.cache.get(a.caCert()), certs.Files{CA: authoritiesName}
	if trust == nil {
		return nil
	}
	return []certs.Status{{Files: files, Items: trust.Items(files)}}
}
