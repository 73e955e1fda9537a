package file

import "time"

// progressStep is the number of changes that count as progress. They need a few milliseconds of a processor. With
// fewer, a failing disk that takes a second for each read would seem to work.
const progressStep = 64

// Progress returns when a Write last got through another progressStep of its changes; zero if none has. With it, a
// caller can tell a large Write on a slow machine from a disk that hangs. It does not block.
func (s *Store) Progress() time.Time {
	if at := s.progress.Load(); at != nil {
		return *at
	}
	return time.Time{}
}

// noteProgress takes the number of changes that the present Write has got through.
func (s *Store) noteProgress(changes int) {
	if changes%progressStep == 0 {
		s.progress.Store(new(time.Now()))
	}
}
