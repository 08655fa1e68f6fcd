package topology

import "github.com/warrenmq/warren/broker/level"

// Quota names. A quota is a limit that can be set on a virtual host or on a user.
const (
	MaxPublishRate     = "max-publish-rate"      // messages per second
	MaxPublishByteRate = "max-publish-byte-rate" // bytes of message bodies per second
	MaxStoredBytes     = "max-stored-bytes"      // total body size
)

// Quotas lists the names of the quotas.
func Quotas() []string { return []string{MaxPublishRate, MaxPublishByteRate, MaxStoredBytes} }

// RequireQuotas returns an error if limits includes a quota and the cluster level is too low for quotas.
func (t *Topology) RequireQuotas(limits map[string]int64) error {
	for _, name := range Quotas() {
		if _, set := limits[name]; set {
			return t.RequireLevel(level.Third, "the limit "+name)
		}
	}
	return nil
}
