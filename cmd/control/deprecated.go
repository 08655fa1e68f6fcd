package control

import "encoding/json"

// MarshalJSON writes each renamed field under both its current and its deprecated name (docs/reference/deprecated-names.md). Group's struct
// tags keep the deprecated names, so that the status of an older node can still be decoded.
func (g Group) MarshalJSON() ([]byte, error) {
	type plain Group
	return json.Marshal(struct {
		plain
		LastIndex  uint64 `json:"last_index"`
		Corruption string `json:"corruption"`
	}{plain(g), g.Last, g.Damaged})
}
