import { change, type Schemas } from '../api/client';
import { useApi, useSeesCluster } from '../api/hooks';
import { Action, ActionForm } from '../components/Action';
import { MessageLink, RelativeTime, TopicLink } from '../components/Cells';
import { Tabs } from '../components/Choices';
import { Page } from '../components/Page';
import { PAGED, PagedList } from '../components/PagedList';
import { Badge } from '../components/Status';
import { t } from '../i18n/translate';
import { format } from '../lib/format';
import { usePaging } from '../lib/location';
import { MESSAGE_COLUMNS } from './messages/MessageTable';

export function DelayedPage() {
  const seesCluster = useSeesCluster();
  return (
    <Page title={t('Timers & transactions')} description="Messages that are stored, but not yet visible to consumers.">
      <Tabs
        panels={{
          timers: ['Timers', <Timers />],
          ...(seesCluster && { levels: ['Delay levels', <Levels />] }),
          transactions: ['Open transactions', <Transactions />],
        }}
      />
    </Page>
  );
}

function Timers() {
  const query = useApi('/timers', usePaging(), PAGED);
  return (
    <PagedList
      label="Timers"
      query={query}
      empty="No pending timers"
      rowKey={(m) => `${m.broker}/${m.logOffset}`}
      columns={[
        ['Message id', (m) => <MessageLink to={m} />, 'wide'],
        ['Topic', (m) => <TopicLink name={m.topic} />],
        ['Replica group', (m) => m.broker],
        [
          'Due',
          (m) => (
            <>
              <RelativeTime at={m.due} />
              <small>{format.time(m.due)}</small>
            </>
          ),
        ],
        ['Keys', (m) => m.message && MESSAGE_COLUMNS.keys[1](m.message)],
        ['Body', (m) => m.message && MESSAGE_COLUMNS.body[1](m.message), 'clip'],
        ['Actions', (m) => <Recall timer={m} />, 'actions'],
      ]}
    />
  );
}

function Recall({ timer: { id, topic, due, recallHandle } }: { timer: Schemas['Timer'] }) {
  return (
    <Action label="Recall" needs={['Pub', `Topic:${topic}`]} subject={id} look="danger" disabled={!recallHandle}>
      <ActionForm confirm="Recall" destructive run={() => change('post', '/timers/recall', {}, { recallHandle })}>
        <p>{t('Topic {0} will not receive this message at {1}. This cannot be undone.', topic, format.time(due))}</p>
      </ActionForm>
    </Action>
  );
}

function Levels() {
  const query = useApi('/delay-levels', usePaging(), PAGED);
  return (
    <PagedList
      label="Delay levels"
      query={query}
      empty="No delayed messages"
      columns={[
        ['Level', (l) => l.level],
        ['Replica group', (l) => l.broker],
        ['Messages', (l) => format.count(l.waiting), 'number'],
        ['Next due', (l) => <RelativeTime at={l.nextDue} />, 'number'],
      ]}
    />
  );
}

function Transactions() {
  const query = useApi('/transactions', usePaging(), PAGED);
  return (
    <PagedList
      label="Open transactions"
      query={query}
      empty="No open transactions"
      columns={[
        ['Message id', (m) => <MessageLink to={m} />, 'wide'],
        ['Topic', (m) => <TopicLink name={m.topic} />],
        [
          'Producer group',
          (m) => (
            <>
              {m.producerGroup} {!m.producerOnline && <Badge tone="warn">{t('Offline')}</Badge>}
            </>
          ),
        ],
        ['Sent', (m) => <RelativeTime at={m.born} />],
        ['Checks', (m) => m.checks, 'number'],
      ]}
    />
  );
}
