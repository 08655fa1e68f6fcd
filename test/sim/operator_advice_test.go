//go:build system

package sim

import "testing"

// Each history leaves a state that only the given advice ends.
func TestAdviceEndsTheFinding(t *testing.T) {
	const threeAndThree = 5 // a seed for two clusters of three nodes
	for name, c := range map[string]struct{ history, advice string }{
		"one node is lost and another has a new disk": {"lose replace", "force_standalone_khepri_boot"},
		"the standby is lost":                         {"follow:other wait lose_cluster:other wait wait", "forget_standby"},
		"the primary is lost":                         {"follow:other wait lose_cluster wait wait", "promote"},
		"the standby is forgotten":                    {"follow:other wait forget_standby wait wait", "promote"},
		"the standby has lost its majority":           {"follow:other wait lose_majority:other", "force_standalone_khepri_boot"},
		"the standby was promoted":                    {"follow:other wait cut_link wait promote:other wait heal_link wait", "failback"},
		// The stopped node delays the first round until the link is cut.
		"the promoted standby lacks the link's user": {"wait stop:1 follow:other:1 cut_link wait promote:other:2 heal_link", "add_user"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if stats := checkHistory(t, threeAndThree, parseHistory(t, c.history)); stats["advised "+c.advice] == 0 {
				t.Errorf("%s was not advised: %v", c.advice, stats)
			}
		})
	}
}

func TestAStandbyFollowsItsRebuiltPrimary(t *testing.T) {
	t.Parallel()
	stats := checkHistory(t, 5, parseHistory(t, "follow:other wait lose_cluster rebuild wait follow:other:1 wait"))
	if stats["follow"] != 2 || stats["advised promote"] > 0 {
		t.Errorf("want two pairings and no promotion: %v", stats)
	}
}
