package datapath

import "testing"

// TestExactBurst: a burst is rounded up by about one tick at most, and a rounded burst converts back unchanged.
func TestExactBurst(t *testing.T) {
	for rate := uint64(8000); rate < 13e9; rate += rate/7 + 1 {
		for _, asked := range []uint32{1536, 1537, 15000, 65536, uint32(rate / 100), uint32(min(rate*3, 1<<30))} {
			burst := ExactBurst(rate, BucketTicks(rate, asked))
			if again := ExactBurst(rate, BucketTicks(rate, burst)); again != burst || burst < asked || uint64(burst) > uint64(asked)+rate*bucketTick/1e9+1 {
				t.Errorf("rate %d, burst %d: %d, then %d", rate, asked, burst, again)
			}
		}
	}
}
