-- The columns that Orleans' ADO.NET providers have for states, and queries that do what the providers expect of theirs.
CREATE TABLE OrleansQuery (QueryKey text PRIMARY KEY, QueryText text NOT NULL);

CREATE TABLE OrleansStorage (
    GrainIdHash integer NOT NULL, GrainIdN0 bigint NOT NULL, GrainIdN1 bigint NOT NULL, GrainTypeHash integer NOT NULL,
    GrainTypeString varchar(512) NOT NULL, GrainIdExtensionString varchar(512), ServiceId varchar(150) NOT NULL,
    PayloadBinary bytea, Version integer,
    UNIQUE NULLS NOT DISTINCT (GrainIdHash, GrainTypeHash, GrainIdN0, GrainIdN1, GrainTypeString, GrainIdExtensionString, ServiceId));

CREATE TABLE OrleansRemindersTable (
    ServiceId text, GrainId text, ReminderName text, StartTime timestamptz(3) NOT NULL, Period bigint NOT NULL,
    GrainHash integer NOT NULL, Version integer NOT NULL, PRIMARY KEY (ServiceId, GrainId, ReminderName));

INSERT INTO OrleansQuery
SELECT name, replace(replace(query,
    '{state}', 'GrainIdHash = @GrainIdHash AND GrainTypeHash = @GrainTypeHash AND GrainIdN0 = @GrainIdN0 AND GrainIdN1 = @GrainIdN1
        AND GrainTypeString = @GrainTypeString AND GrainIdExtensionString IS NOT DISTINCT FROM @GrainIdExtensionString AND ServiceId = @ServiceId'),
    '{reminders}', 'SELECT GrainId, ReminderName, StartTime, Period, Version FROM OrleansRemindersTable WHERE ServiceId = @ServiceId')
FROM (VALUES
    ('ReadFromStorageKey', 'SELECT PayloadBinary, Version FROM OrleansStorage WHERE {state}'),
    ('WriteToStorageKey',
     'WITH added AS (INSERT INTO OrleansStorage
        SELECT @GrainIdHash, @GrainIdN0, @GrainIdN1, @GrainTypeHash, @GrainTypeString, @GrainIdExtensionString, @ServiceId, @PayloadBinary, 1
        WHERE @GrainStateVersion::integer IS NULL ON CONFLICT DO NOTHING RETURNING Version),
      changed AS (UPDATE OrleansStorage SET PayloadBinary = @PayloadBinary, Version = Version + 1
        WHERE {state} AND Version = @GrainStateVersion RETURNING Version)
      SELECT coalesce((SELECT Version FROM added), (SELECT Version FROM changed), @GrainStateVersion) AS NewGrainStateVersion'),
    ('ClearStorageKey',
     'UPDATE OrleansStorage SET PayloadBinary = NULL, Version = Version + 1 WHERE {state} AND Version = @GrainStateVersion RETURNING Version'),
    ('ReadReminderRowsKey', '{reminders} AND GrainId = @GrainId'),
    ('ReadReminderRowKey', '{reminders} AND GrainId = @GrainId AND ReminderName = @ReminderName'),
    ('ReadRangeRows1Key', '{reminders} AND GrainHash > @BeginHash AND GrainHash <= @EndHash'),
    ('ReadRangeRows2Key', '{reminders} AND (GrainHash > @BeginHash OR GrainHash <= @EndHash)'),
    ('UpsertReminderRowKey',
     'INSERT INTO OrleansRemindersTable VALUES (@ServiceId, @GrainId, @ReminderName, @StartTime, @Period, @GrainHash, 0)
      ON CONFLICT (ServiceId, GrainId, ReminderName) DO UPDATE SET StartTime = @StartTime, Period = @Period,
        Version = OrleansRemindersTable.Version + 1
      RETURNING Version'),
    ('DeleteReminderRowKey',
     'WITH removed AS (DELETE FROM OrleansRemindersTable
        WHERE ServiceId = @ServiceId AND GrainId = @GrainId AND ReminderName = @ReminderName AND Version = @Version RETURNING 1)
      SELECT count(*)::integer FROM removed'),
    ('DeleteReminderRowsKey', 'DELETE FROM OrleansRemindersTable WHERE ServiceId = @ServiceId')
) AS queries (name, query);
