package policy

import (
	"github.com/warrenmq/warren/internal/broker/setting"
	"github.com/warrenmq/warren/internal/xslices"
)

// Control describes one of the numbers in queue.Controls. It is both a policy key and, with the prefix "x-", a queue argument.
type Control struct {
	Key     string
	Values  string // describes the valid values, for an error message
	Streams bool   // the control also applies to streams
}

// Controls lists all controls.
func Controls() []Control {
	return xslices.Map(setting.Controls, func(s *setting.Setting) Control {
		return Control{Key: s.Key, Values: s.Values.Text, Streams: s.Queues&setting.Stream != 0}
	})
}

// Argument returns the name of the control's queue argument.
func (c Control) Argument() string { return "x-" + c.Key }

// Valid reports whether v, a value in its stored form, is valid for the control.
func (c Control) Valid(v any) bool {
	s := setting.Named(c.Key)
	return s != nil && s.Values.Valid(v)
}
