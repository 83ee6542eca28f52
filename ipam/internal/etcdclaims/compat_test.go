package etcdclaims

import (
	"testing"

	"github.com/weftnet/weft/internal/testutil/compattest"
)

func TestRecordsInEtcdStayCompatible(t *testing.T) {
	compattest.Stored(t, "etcd space/addr", Claim{})
	compattest.Stored(t, "etcd space/pools", Table{})
}
