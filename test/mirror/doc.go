// Package mirror tests `quorate mirror` between two Quorate clusters, on fake time.
package mirror
