using System.Runtime.CompilerServices;
using Storage.Block;

// Programs that were compiled for releases 1.0 and 1.3 look for these types in this assembly.
[assembly: TypeForwardedTo(typeof(IVolumeAuthority))]
[assembly: TypeForwardedTo(typeof(SnapshotState))]
[assembly: TypeForwardedTo(typeof(Volume))]
[assembly: TypeForwardedTo(typeof(VolumeException))]
[assembly: TypeForwardedTo(typeof(VolumeExtent))]
[assembly: TypeForwardedTo(typeof(VolumeInfo))]
[assembly: TypeForwardedTo(typeof(VolumeLock))]
[assembly: TypeForwardedTo(typeof(VolumeLockRecord))]
[assembly: TypeForwardedTo(typeof(VolumeLockState))]
[assembly: TypeForwardedTo(typeof(VolumeLockTimes))]
[assembly: TypeForwardedTo(typeof(VolumeName))]
[assembly: TypeForwardedTo(typeof(VolumePiece))]
[assembly: TypeForwardedTo(typeof(VolumeProblem))]
[assembly: TypeForwardedTo(typeof(VolumeRead))]
[assembly: TypeForwardedTo(typeof(VolumeSnapshot))]
[assembly: TypeForwardedTo(typeof(VolumeSnapshots))]
[assembly: TypeForwardedTo(typeof(VolumeStore))]
