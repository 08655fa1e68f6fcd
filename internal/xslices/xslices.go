// Package xslices adds to the standard package slices. The package is pure.
package xslices

// Map returns a new slice with the result of convert for each element. The slice is never nil.
func Map[T, U any](list []T, convert func(T) U) []U {
	converted := make([]U, len(list))
	for i, v := range list {
		converted[i] = convert(v)
	}
	return converted
}

// Filter returns a new slice with the matching elements, or nil if none matches.
func Filter[T any](list []T, matches func(T) bool) (found []T) {
	for _, v := range list {
		if matches(v) {
			found = append(found, v)
		}
	}
	return found
}

// Find returns the first matching element, or the zero value if none matches.
func Find[T any](list []T, matches func(T) bool) (zero T) {
	for _, v := range list {
		if matches(v) {
			return v
		}
	}
	return zero
}

// Count returns the number of matching elements.
func Count[T any](list []T, matches func(T) bool) (n int) {
	for _, v := range list {
		if matches(v) {
			n++
		}
	}
	return n
}
