namespace Storage.ObjectStore;

/// <summary>What mounts have found wrong with a store's journal. Each field is the number of the newest mount that
/// found such damage, or 0. The store keeps them, because a mount also removes the evidence.</summary>
/// <param name="TornAt">The journal's end was damaged and was dropped. Only the other copies of the data can tell
/// whether a crash interrupted that write, or the disk damaged it after it was confirmed.</param>
/// <param name="RottenAt">Data of confirmed transactions was destroyed. Its blocks fail their checksums.</param>
/// <param name="CutAt">A confirmed transaction was destroyed. The store went back to the moment before it.</param>
public readonly record struct JournalDamage(ulong TornAt, ulong RottenAt, ulong CutAt);
