package logs

import (
	"log/slog"
	"slices"
)

// categoryKey is the attribute for a logger's RabbitMQ log category, as in With("category", "queue"). If it is set
// more than once, the last value wins.
const categoryKey = "category"

// Categories returns the RabbitMQ log categories that Warren uses, plus "definitions". Not every line has a category.
func Categories() []string {
	return []string{"connection", "channel", "queue", "user", "ra", "definitions"}
}

// least returns the output's minimum log level. As in RabbitMQ, a category's level overrides the output's own level. SetLevel overrides
// both, unless the category is disabled.
func (o output) least() slog.Level {
	own, ofItsOwn := o.logs.categories[o.category]
	switch {
	case ofItsOwn && own == None:
		return None
	case o.logs.set.Load():
		return o.logs.level.Level()
	case ofItsOwn:
		return own
	}
	return o.level
}

// WithAttrs stores the category separately from the other attrs, so that each line shows the category only once, at the end.
func (o output) WithAttrs(attrs []slog.Attr) slog.Handler {
	if i := slices.IndexFunc(attrs, func(a slog.Attr) bool { return a.Key == categoryKey }); i >= 0 {
		o.category = attrs[i].Value.String()
		attrs = slices.Concat(attrs[:i], attrs[i+1:])
	}
	o.Handler = o.Handler.WithAttrs(attrs)
	return o
}

// WithGroup implements slog.Handler.
func (o output) WithGroup(name string) slog.Handler {
	o.Handler = o.Handler.WithGroup(name)
	return o
}
