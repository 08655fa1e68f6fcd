package meta

import (
	"cmp"
	"strings"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/internal/ordered"
)

const accessTreeDegree = 16

// accessKey identifies a permission or a topic permission.
type accessKey struct{ user, vhost, exchange string }

func permissionKey(p auth.Permission) accessKey { return accessKey{user: p.User, vhost: p.VHost} }

func topicKey(p auth.TopicPermission) accessKey { return accessKey{p.User, p.VHost, p.Exchange} }

func lessByUser(a, b *accessKey) bool {
	return cmp.Or(strings.Compare(a.user, b.user), strings.Compare(a.vhost, b.vhost), strings.Compare(a.exchange, b.exchange)) < 0
}

func lessByVHost(a, b *accessKey) bool {
	if a.vhost != b.vhost {
		return a.vhost < b.vhost
	}
	return lessByUser(a, b)
}

// accessTable holds permissions or topic permissions. Its indexes let the deletion of a user or a virtual host visit only its own entries.
type accessTable[V any] struct {
	values          map[accessKey]V
	byUser, byVHost ordered.Tree[*accessKey]
}

func newAccessTable[V any]() accessTable[V] {
	return accessTable[V]{make(map[accessKey]V), ordered.NewTree(accessTreeDegree, lessByUser), ordered.NewTree(accessTreeDegree, lessByVHost)}
}

func (t accessTable[V]) put(k accessKey, v V) {
	t.values[k] = v
	t.byUser.ReplaceOrInsert(&k)
	t.byVHost.ReplaceOrInsert(&k)
}

func (t accessTable[V]) remove(keys ...accessKey) {
	for i := range keys {
		delete(t.values, keys[i])
		t.byUser.Delete(&keys[i])
		t.byVHost.Delete(&keys[i])
	}
}

// sorted lists the values by user, vhost and exchange.
func (t accessTable[V]) sorted() []V {
	list := make([]V, 0, len(t.values))
	for k := range t.byUser.Ascend {
		list = append(list, t.values[*k])
	}
	return list
}

// selected lists the values of a user, a virtual host or both. An empty name selects all.
func (t accessTable[V]) selected(user, vhost string) (list []V) {
	var keys []accessKey
	switch {
	case user != "" && vhost != "":
		keys = t.ofUserIn(user, vhost)
	case user != "":
		keys = t.ofUser(user)
	case vhost != "":
		keys = t.ofVHost(vhost)
	default:
		return t.sorted()
	}
	for _, k := range keys {
		list = append(list, t.values[k])
	}
	return list
}

func (t accessTable[V]) ofUser(user string) []accessKey {
	return keysFrom(t.byUser, accessKey{user: user}, func(k *accessKey) bool { return k.user == user })
}

func (t accessTable[V]) ofUserIn(user, vhost string) []accessKey {
	return keysFrom(t.byUser, accessKey{user: user, vhost: vhost}, func(k *accessKey) bool { return k.user == user && k.vhost == vhost })
}

func (t accessTable[V]) ofVHost(vhost string) []accessKey {
	return keysFrom(t.byVHost, accessKey{vhost: vhost}, func(k *accessKey) bool { return k.vhost == vhost })
}

// keysFrom lists the keys of an index in order, from first until one is not wanted.
func keysFrom(index ordered.Tree[*accessKey], first accessKey, wanted func(*accessKey) bool) (keys []accessKey) {
	index.AscendGreaterOrEqual(&first, func(k *accessKey) bool {
		if !wanted(k) {
			return false
		}
		keys = append(keys, *k)
		return true
	})
	return keys
}
