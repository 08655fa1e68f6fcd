package parameters

import (
	"net/http"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/broker/setting"
	"github.com/warrenmq/warren/internal/xslices"
)

// Settings serves the descriptors of queue arguments and policy keys, from which the management UI builds its forms.
type Settings struct{ Defs api.Catalog }

// Routes returns the route table.
func (s *Settings) Routes() []api.Route {
	return []api.Route{{Match: "GET /api/warren/queue-settings", Tag: api.Management, Handler: s.list, Response: []queueSettingJSON{}}}
}

type queueSettingJSON struct {
	Key         string   `json:"key"`
	Argument    string   `json:"argument,omitempty"`
	Description string   `json:"description"`
	Type        string   `json:"type"`
	Values      string   `json:"values"`          // completes "must be "
	Words       []string `json:"words,omitempty"` // the choices for a keyword, or for a list of them
	Places      []string `json:"places"`
	AppliesTo   []string `json:"applies_to"`
	SkippedBy   []string `json:"skipped_by,omitempty"` // the queue types that ignore a whole policy with this key
	Needs       string   `json:"needs,omitempty"`
	Removes     string   `json:"removes,omitempty"`
	Unavailable string   `json:"unavailable,omitempty"` // why the setting has no effect in this cluster
}

func (s *Settings) list(w http.ResponseWriter, _ *http.Request, _ api.Params) error {
	var list []queueSettingJSON
	s.Defs.View(func(t *topology.Topology) {
		list = xslices.Map(setting.All(), func(x *setting.Setting) queueSettingJSON { return describeSetting(t, x) })
	})
	slices.SortFunc(list, func(a, b queueSettingJSON) int { return strings.Compare(a.Key, b.Key) })
	return api.Reply(w, list)
}

// jsonTypes omits the types whose values are strings.
var jsonTypes = map[setting.Type]string{setting.Integer: "integer", setting.Number: "number", setting.Boolean: "boolean", setting.Keywords: "array"}

func describeSetting(t *topology.Topology, s *setting.Setting) queueSettingJSON {
	j := queueSettingJSON{
		Key: s.Key, Description: s.Description, Type: "string", Values: s.Values.Text, Words: s.Policy.Values.Words,
		Places:    namesOfBits(uint8(s.In), "argument", "policy", "operator_policy"),
		AppliesTo: typeNames(s.Queues), SkippedBy: typeNames(s.Policy.SkippedBy),
		Needs: string(s.Needs), Removes: string(s.Removes), Unavailable: s.Unused,
	}
	if name, ok := jsonTypes[s.Values.Type]; ok {
		j.Type = name
	}
	if s.Allowed(setting.InArgument) {
		j.Argument = s.Name()
	}
	if configuresExchanges(s) {
		j.AppliesTo = append(j.AppliesTo, "exchange")
	}
	if err := t.RequireLevel(s.Level, s.Key); err != nil && j.Unavailable == "" {
		j.Unavailable = err.Error()
	}
	return j
}

// configuresExchanges reports whether a policy key has an effect on exchanges.
func configuresExchanges(s *setting.Setting) bool {
	return (s.Auxiliary && s.Key != setting.IncludeClassicKey) || s == setting.Deduplicate || slices.Contains(s.Refines, setting.Deduplicate)
}

func typeNames(t setting.Types) []string { return namesOfBits(uint8(t), "classic", "quorum", "stream") }

func namesOfBits(bits uint8, names ...string) []string {
	set := []string{}
	for i, name := range names {
		if bits&(1<<i) != 0 {
			set = append(set, name)
		}
	}
	return set
}
