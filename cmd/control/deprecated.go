package control

import "encoding/json"

// MarshalJSON writes each renamed field under both its current and its deprecated name. The deprecated names are
// still needed to decode the status of an older node. docs/reference/deprecated-names.md lists them.
func (g Group) MarshalJSON() ([]byte, error) {
	type plain Group
	return json.Marshal(struct {
		plain
		LastIndex  uint64 `json:"last_index"`
		Corruption string `json:"corruption"`
	}{plain(g), g.Last, g.Damaged})
}
