package flow

import (
	"slices"

	"github.com/warrenmq/warren/broker/queue/internal/ident"
	"github.com/warrenmq/warren/internal/varint"
	"github.com/warrenmq/warren/internal/xmaps"
)

// Open returns a copy of a queue's open claims, oldest first.
func (t Claims) Open(queue ident.ID) []Claim { return slices.Clone(t[queue].open) }

// Mirror stores claims that another cluster has issued. New claims get another producer ID, so they never raise the floor of these.
func (t Claims) Mirror(queue ident.ID, claims []Claim) {
	qc := xmaps.GetOrNew(&t, queue)
	for _, c := range claims {
		if i := qc.find(c.Seq); i >= 0 {
			qc.open[i] = c
		} else {
			qc.open = append(qc.open, c)
		}
	}
}

// AppendClaims appends the encoding of a list of claims.
func AppendClaims(dst []byte, claims []Claim) []byte {
	return varint.AppendList(dst, claims, (*Claim).append)
}

// ReadClaims decodes the output of AppendClaims.
func ReadClaims(r *varint.Reader) []Claim {
	claims := varint.ReadList(r, claimBytes, readClaim)
	if slices.ContainsFunc(claims, func(c Claim) bool { return c.Stamp.Number < c.Stamp.Floor }) {
		r.Fail()
	}
	return claims
}
