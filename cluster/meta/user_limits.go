package meta

import (
	"maps"
	"slices"
)

// WatchUserLimits calls w for each user who has limits, and again whenever a user's limits change. The map is empty if all of
// the user's limits were removed. w must not modify the map, block, or call WatchUserLimits.
func (us *userStore) WatchUserLimits(w func(user string, limits map[string]int64)) {
	f := us.fsm
	f.order.Lock()
	defer f.order.Unlock()
	var all map[string]map[string]int64
	f.view(func(s *state) { all = maps.Clone(s.limits) })
	for user, limits := range all {
		w(user, limits)
	}
	f.limited = append(f.limited, w)
}

func (f *fsm) notifyUserLimits(users []string) {
	for _, user := range users {
		var limits map[string]int64
		f.view(func(s *state) { limits = s.limits[user] })
		for _, watch := range f.limited {
			watch(user, limits)
		}
	}
}

// usersWithLimits lists the users who have limits in the old state, the new state or both.
func usersWithLimits(before, after *state) []string {
	return slices.AppendSeq(slices.Collect(maps.Keys(before.limits)), maps.Keys(after.limits))
}
