package budget

import "testing"

func TestAVirtualHostGetsHalfOfTheFreeSocketBuffers(t *testing.T) {
	const poolSize = 64 * ShareFloor
	b := New(sharePoolDivisor * poolSize)
	var shares []*Share
	for i, name := range []string{"a", "b", "c"} {
		vhost := ""
		first, second := b.Share(Responses, func() string { return vhost }), b.Share(Responses, func() string { return name })
		first.Resize(2 * ShareFloor) // before the connection selects its virtual host
		vhost = name
		gotHalf := first.Resize(ShareFloor + poolSize/2>>i)
		gotMore := second.Resize(2 * ShareFloor)
		if !gotHalf || gotMore {
			t.Errorf("virtual host %s got half: %v, got more: %v", name, gotHalf, gotMore)
		}
		shares = append(shares, &first, &second)
	}
	for _, s := range shares {
		s.Close()
	}
	if p := b.shared[Responses]; p.total != 0 || len(p.byVHost) != 0 {
		t.Errorf("the pool still holds %+v", p)
	}
}
