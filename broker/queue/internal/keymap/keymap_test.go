package keymap

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

func TestMapAndItsClonesMatchAModel(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	var m, clone Map
	model, cloneModel := map[string]string{}, map[string]string{}
	for step := range 3000 {
		key := fmt.Sprint(rng.IntN(150)) + strings.Repeat("/x", []int{0, 0, 0, 1, 9, 300}[rng.IntN(6)])
		want, exists := model[key]
		if got, ok := m.Get(key); got != want || ok != exists {
			t.Fatalf("step %d: Get(%q) = %q, %v; want %q, %v", step, key, got, ok, want, exists)
		}
		if rng.IntN(3) == 0 {
			m.Delete(key)
			delete(model, key)
		} else {
			model[key] = fmt.Sprint(step)[1:]
			m.Set(key, model[key])
		}
		if step%200 == 0 {
			checkFrom(t, &clone, cloneModel, key)
			clone, cloneModel = m.Clone(), maps.Clone(model)
		}
	}
	checkFrom(t, &m, model, "")
	for key := range model {
		m.Delete(key)
	}
	if m.Memory() != 0 {
		t.Errorf("an empty map has %d bytes", m.Memory())
	}
}

func checkFrom(t *testing.T, m *Map, model map[string]string, from string) {
	t.Helper()
	var got, want []string
	for key, value := range m.From(from) {
		got = append(got, string(key), value)
	}
	for _, key := range slices.Sorted(maps.Keys(model)) {
		if key >= from {
			want = append(want, key, model[key])
		}
	}
	if !slices.Equal(got, want) {
		t.Fatalf("From(%q) = %q, want %q", from, got, want)
	}
}
