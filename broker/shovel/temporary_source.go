package shovel

import "strings"

// HasTemporarySource reports whether the source queue exists only while the shovel is connected.
func (d *Definition) HasTemporarySource() bool {
	if a := d.source.address; a != nil {
		return strings.HasPrefix(*a, "/exchange/") || strings.HasPrefix(*a, "/topic/")
	}
	return d.source.exchange != nil
}
