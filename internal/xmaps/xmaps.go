// Package xmaps adds to the standard package maps. The package is pure.
//
// The functions that take a pointer create the map if it is nil, so the zero value of a struct with a map is ready to use.
package xmaps

// Put stores a value under key.
func Put[M ~map[K]V, K comparable, V any](m *M, key K, value V) {
	if *m == nil {
		*m = make(M)
	}
	(*m)[key] = value
}

// GetOrNew returns the value under key. If there is none, it stores and returns a new zero value.
func GetOrNew[M ~map[K]*V, K comparable, V any](m *M, key K) *V {
	value := (*m)[key]
	if value == nil {
		value = new(V)
		Put(m, key, value)
	}
	return value
}

// Add adds n, which may be negative, to the count under key. It deletes a count that becomes zero.
func Add[M ~map[K]N, K comparable, N ~int | ~int64](m *M, key K, n N) {
	if sum := (*m)[key] + n; sum != 0 {
		Put(m, key, sum)
	} else {
		delete(*m, key)
	}
}

// SetOf returns a new map that has the value true for each of the keys.
func SetOf[K comparable](keys []K) map[K]bool {
	set := make(map[K]bool, len(keys))
	for _, key := range keys {
		set[key] = true
	}
	return set
}
