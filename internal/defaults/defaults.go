// Package defaults fills in the optional fields of a configuration.
package defaults

import "reflect"

// Set stores value in a field that has its zero value. Unlike cmp.Or, it also accepts functions, slices and maps.
func Set[T any](field *T, value T) {
	if reflect.ValueOf(field).Elem().IsZero() {
		*field = value
	}
}
