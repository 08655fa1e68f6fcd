package control

import "encoding/json"

// MarshalJSON writes each renamed field under both its current and its deprecated name (docs/reference/deprecated-names.md). Decoding uses
// only the deprecated names in Group's struct tags, so it also works for the status of an older node.
func (g Group) MarshalJSON() ([]byte, error) {
	type plain Group
	return json.Marshal(struct {
		plain
		LastIndex  uint64 `json:"last_index"`
		Corruption string `json:"corruption"`
	}{plain(g), g.Last, g.Damaged})
}

// Deprecated: Use ResetRequest.
type Renewal = ResetRequest
