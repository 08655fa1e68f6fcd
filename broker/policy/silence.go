package policy

import (
	"slices"

	"github.com/warrenmq/warren/internal/broker/setting"
)

// SilenceKey is the policy key that lists the kinds of findings that warrenctl doctor does not count for a queue or an exchange.
const SilenceKey = setting.SilenceKey

// Silences reports whether the policy silences a kind of finding. p may be nil.
func (p *Policy) Silences(kind string) bool {
	kinds, _ := definition(p)[SilenceKey].([]any)
	return slices.ContainsFunc(kinds, func(v any) bool { return v == kind })
}
