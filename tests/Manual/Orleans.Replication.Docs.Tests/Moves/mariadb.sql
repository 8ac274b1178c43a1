-- The columns that Orleans' ADO.NET providers have, and queries that do what the providers expect of theirs.
-- As with Orleans' scripts, texts compare without case, times have whole seconds, and states have no unique index.
CREATE TABLE OrleansQuery (QueryKey varchar(64) PRIMARY KEY, QueryText text NOT NULL);

CREATE TABLE OrleansStorage (
    GrainIdHash int NOT NULL, GrainIdN0 bigint NOT NULL, GrainIdN1 bigint NOT NULL, GrainTypeHash int NOT NULL,
    GrainTypeString nvarchar(512) NOT NULL, GrainIdExtensionString nvarchar(512), ServiceId nvarchar(150) NOT NULL,
    PayloadBinary blob, Version int, INDEX (GrainIdHash, GrainTypeHash));

CREATE TABLE OrleansRemindersTable (
    ServiceId nvarchar(150), GrainId varchar(150), ReminderName nvarchar(150), StartTime datetime NOT NULL, Period bigint NOT NULL,
    GrainHash int NOT NULL, Version int NOT NULL, PRIMARY KEY (ServiceId, GrainId, ReminderName));

INSERT INTO OrleansQuery VALUES
    ('ReadFromStorageKey', 'SELECT PayloadBinary, Version FROM OrleansStorage WHERE {state} LIMIT 1'),
    ('WriteToStorageKey',
     'INSERT INTO OrleansStorage
        SELECT @GrainIdHash, @GrainIdN0, @GrainIdN1, @GrainTypeHash, @GrainTypeString, @GrainIdExtensionString, @ServiceId, NULL, 0
        FROM dual WHERE @GrainStateVersion IS NULL AND NOT EXISTS (SELECT 1 FROM OrleansStorage WHERE {state});
      UPDATE OrleansStorage SET PayloadBinary = @PayloadBinary, {next}'),
    ('ClearStorageKey', 'UPDATE OrleansStorage SET PayloadBinary = NULL, {next}'),
    ('ReadReminderRowsKey', '{reminders} AND GrainId = @GrainId'),
    ('ReadReminderRowKey', '{reminders} AND GrainId = @GrainId AND ReminderName = @ReminderName'),
    ('ReadRangeRows1Key', '{reminders} AND GrainHash > @BeginHash AND GrainHash <= @EndHash'),
    ('ReadRangeRows2Key', '{reminders} AND (GrainHash > @BeginHash OR GrainHash <= @EndHash)'),
    ('UpsertReminderRowKey',
     'INSERT INTO OrleansRemindersTable VALUES (@ServiceId, @GrainId, @ReminderName, @StartTime, @Period, @GrainHash, 0)
      ON DUPLICATE KEY UPDATE StartTime = @StartTime, Period = @Period, GrainHash = @GrainHash, Version = Version + 1
      RETURNING Version'),
    ('DeleteReminderRowKey',
     'DELETE FROM OrleansRemindersTable
        WHERE ServiceId = @ServiceId AND GrainId = @GrainId AND ReminderName = @ReminderName AND Version = @Version;
      SELECT row_count()'),
    ('DeleteReminderRowsKey', 'DELETE FROM OrleansRemindersTable WHERE ServiceId = @ServiceId');

UPDATE OrleansQuery SET QueryText = replace(replace(replace(QueryText,
    '{next}', 'Version = Version + 1 WHERE {state} AND Version = coalesce(@GrainStateVersion, 0);
        SELECT if(row_count() > 0, coalesce(@GrainStateVersion, 0) + 1, @GrainStateVersion) AS NewGrainStateVersion'),
    '{state}', 'GrainIdHash = @GrainIdHash AND GrainTypeHash = @GrainTypeHash AND GrainIdN0 = @GrainIdN0 AND GrainIdN1 = @GrainIdN1
        AND GrainTypeString = @GrainTypeString AND GrainIdExtensionString <=> @GrainIdExtensionString AND ServiceId = @ServiceId'),
    '{reminders}', 'SELECT GrainId, ReminderName, StartTime, Period, Version FROM OrleansRemindersTable WHERE ServiceId = @ServiceId');
