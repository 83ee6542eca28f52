package netdev

import (
	"errors"
	"os"
	"regexp"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
)

// tryLocked creates objects for packets to containers in a table of its own, and deletes it again. The error
// is why the kernel does not support them; unless known, it is better to try again later.
func (s *table) tryLocked(until time.Time, name string, create func(b *nfBatch, table string)) (known bool, err error) {
	table := datapath.TableName + "." + name // no instance name has a dot
	var b nfBatch
	b.table(table, unix.NFT_MSG_NEWTABLE)
	create(&b, table)
	b.table(table, unix.NFT_MSG_DELTABLE)
	err = s.commitLocked(until, b)
	if errors.Is(err, os.ErrDeadlineExceeded) || errors.Is(err, unix.ENOBUFS) || errors.Is(err, unix.ENOMEM) {
		return false, err
	}
	if err == nil {
		err = checkKernel()
	}
	return true, err
}

// checkKernel rejects kernels that change a wrong place of packets to a container: those before 0ae8e4cca787
// ("netfilter: nf_tables: set transport offset from mac header for netdev/egress").
func checkKernel() error {
	version, err := os.ReadFile("/proc/version")
	if err == nil && !rewrites(string(version)) {
		err = errors.New("this kernel cannot change packets to a container")
	}
	return err
}

var kernelVersion = regexp.MustCompile(`\b(\d+)\.(\d+)\.(\d+)\b`)

// rewrites reads /proc/version. Debian's kernels have their third number only behind "Debian".
func rewrites(version string) bool {
	all := kernelVersion.FindAllStringSubmatch(version, -1)
	if len(all) == 0 {
		return false
	}
	patch := 0
	for _, m := range all {
		if n, err := strconv.Atoi(m[3]); err == nil && m[1] == all[0][1] && m[2] == all[0][2] {
			patch = max(patch, n)
		}
	}
	major, _ := strconv.Atoi(all[0][1])
	minor, _ := strconv.Atoi(all[0][2])
	return major > 6 || major == 6 && (minor > 6 || minor == 6 && patch >= 11 || minor == 1 && patch >= 72)
}
