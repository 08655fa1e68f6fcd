package sim

import (
	"math/rand/v2"
	"path"
	"slices"
	"time"
)

// seamKinds lists the faults that only the feature interaction ("seam") campaigns inject.
var seamKinds = []string{"clockstep", "oldflip", "metalag"}

// streamKinds lists the faults that damage or remove segment files. Campaigns with the streams workload inject them more often.
var streamKinds = []string{"fileflip", "fileloss", "wipe"}

// clockSettleTime is the pause between two clock faults, which lets the nodes measure each other's clocks again. Without it, a node could
// still count the first clock as skewed when the second one jumps, and conclude that a majority of clocks are skewed.
const clockSettleTime = 4 * time.Second

// seamEpisodes is the number of fault episodes per SeamCampaign. Each campaign tests one topology, so many short campaigns are best.
const seamEpisodes = 2

// drawSeamEpisodes is like drawEpisodes, but replaces 1 in 3 episodes with a fault from seamKinds. If kind is not empty, every episode
// begins with a fault of that kind.
func drawSeamEpisodes(rng *rand.Rand, machines int, kind string, streams bool) (episodes []episode, err error) {
	for range seamEpisodes {
		first := kind
		if first == "" && streams && rng.IntN(4) == 0 {
			first = streamKinds[rng.IntN(len(streamKinds))]
		}
		if first == "" && rng.IntN(3) == 0 {
			first = seamKinds[rng.IntN(len(seamKinds))]
		}
		if slices.Contains(seamKinds, first) || slices.Contains(streamKinds, first) {
			episodes = append(episodes, drawSeamEpisode(rng, machines, first))
			continue
		}
		usual, err := drawEpisodes(rng, machines, first)
		if err != nil {
			return nil, err
		}
		episodes = append(episodes, usual[0])
	}
	return episodes, nil
}

func drawSeamEpisode(rng *rand.Rand, machines int, kind string) episode {
	upTo := func(d time.Duration) time.Duration { return upTo(rng, d) }
	f := Fault{Kind: kind, On: rng.IntN(machines), For: time.Second + upTo(3*time.Second)}
	switch kind {
	case "metalag":
		f.For, f.With = f.For+4*time.Second, 4*time.Second+upTo(3*time.Second)
	case "clockstep":
		f.With = []time.Duration{time.Minute, 2 * time.Hour, 48 * time.Hour}[rng.IntN(3)] * time.Duration(1-2*rng.IntN(2))
		if rng.IntN(2) == 0 { // a node restarts while a clock is wrong
			return episode{f, {Kind: "kill", On: rng.IntN(machines), At: upTo(f.For / 2), For: upTo(f.For / 2)}}
		}
	}
	return episode{f}
}

// returnWithOldMetadata isolates a node and then lets it rejoin its queue groups, but withholds metadata changes from it for f.With. The
// node may thus become a queue's leader while its definitions are outdated.
func (c *Cluster) returnWithOldMetadata(f Fault) {
	c.lagMetadata(c.Machines[f.On], f.For+f.With)
	heal := c.Isolate(f.On)
	time.Sleep(f.For)
	heal()
	time.Sleep(f.With)
}

// flipSealed flips a bit in a sealed log segment, and restarts the node to empty its caches.
func (m *Machine) flipSealed(f Fault) {
	const logs = "/data/log"
	time.Sleep(f.For)
	m.Kill()
	defer m.Start()
	m.mu.Lock()
	defer m.mu.Unlock()
	rng, files := rand.New(rand.NewPCG(uint64(f.For), 0)), m.disk.files
	names, err := files.ReadDir(logs)
	if err != nil {
		m.c.failure("%s: %v", m.Name, err)
		return
	}
	names = slices.DeleteFunc(names, func(name string) bool { return path.Ext(name) != ".seg" })
	if len(names) < 2 {
		m.c.logger.Info("-- no old segment to corrupt", "node", m.Name)
		return
	}
	slices.Sort(names)
	name := path.Join(logs, names[rng.IntN(len(names)-1)])
	content, err := files.Peek(name)
	if err == nil {
		at := rng.IntN(len(content))
		for at > 0 && content[at] == 0 { // avoid zero bytes, which are mostly padding
			at = rng.IntN(len(content))
		}
		m.c.logger.Info("-- a bit flips in an old segment", "node", m.Name, "file", name, "at", at)
		err = files.Poke(name, []byte{content[at] ^ 1<<rng.IntN(8)}, int64(at))
	}
	if err != nil {
		m.c.failure("%s: %v", m.Name, err)
	}
}
