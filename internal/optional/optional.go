// Package optional handles the methods that a released interface cannot gain.
//
// A wrapper that embeds an interface hides all other methods, so a type assertion behind it silently turns a feature off. An interface that
// may be wrapped therefore has a complete internal counterpart, such as consume.Sink. Warren's implementations and wrappers use that one.
// A released function adapts its argument once, with Or.
package optional

// Or returns v if it implements T, and otherwise the fallback.
func Or[T any](v any, fallback T) T {
	if t, ok := v.(T); ok {
		return t
	}
	return fallback
}
