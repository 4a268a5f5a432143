import { EraserIcon } from 'lucide-react';
import { useState } from 'react';
import { change } from '../../api/client';
import { ONCE, useApi } from '../../api/hooks';
import { Action, ActionForm } from '../../components/Action';
import { Input } from '../../components/Form';
import { Failure } from '../../components/Loaded';
import { Banner } from '../../components/Status';
import { t } from '../../i18n/translate';

export function PurgeTopic({ topic }: { topic: string }) {
  return (
    <Action label="Purge" needs={['Delete', `Topic:${topic}`]} subject={topic} icon={EraserIcon} look="danger">
      <PurgeForm topic={topic} />
    </Action>
  );
}

function PurgeForm({ topic }: { topic: string }) {
  const [time, setTime] = useState('');
  const [typed, setTyped] = useState('');
  const params = { topic, before: time ? new Date(time).getTime() : undefined };
  const { data, error } = useApi('/topics/{topic}/purge', params, ONCE);
  const purge = async () => {
    await change('post', '/topics/{topic}/purge', params);
    return t('Purged topic {0}.', topic);
  };
  return (
    <ActionForm confirm="Purge" destructive disabled={typed !== topic || !data} run={purge}>
      <p>
        {t(
          'This hides the messages and their retries from all consumers and searches. It cannot be undone. They stay on disk until their files expire.',
        )}
      </p>
      <Input
        label="Only messages stored before"
        hint="If empty, waiting timers, delayed messages and open transactions are dropped too."
        type="datetime-local"
        step={1}
        value={time}
        onChange={(e) => setTime(e.target.value)}
      />
      {error && <Failure error={error} />}
      {data?.warnings.map((warning) => (
        <Banner key={warning} tone="warn" title={warning} />
      ))}
      <Input label="Type the topic’s name to confirm" value={typed} onChange={(e) => setTyped(e.target.value)} />
    </ActionForm>
  );
}
