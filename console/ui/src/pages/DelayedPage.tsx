import { useApi } from '../api/hooks';
import { MessageLink, RelativeTime, TopicLink } from '../components/Cells';
import { Tabs } from '../components/Choices';
import { Page } from '../components/Page';
import { PAGED, PagedList } from '../components/PagedList';
import { Badge } from '../components/Status';
import { t } from '../i18n/translate';
import { format } from '../lib/format';
import { usePaging } from '../lib/location';

export function DelayedPage() {
  return (
    <Page title={t('Timers & transactions')} description="Messages that are stored, but not yet visible to consumers.">
      <Tabs
        panels={{
          timers: ['Timers', <Timers />],
          levels: ['Delay levels', <Levels />],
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
      columns={[
        ['Message id', (m) => <MessageLink to={m} />, 'wide'],
        ['Topic', (m) => <TopicLink name={m.topic} />],
        ['Replica group', (m) => m.broker],
        ['Due', (m) => <RelativeTime at={m.due} />],
        ['Time', (m) => format.time(m.due)],
      ]}
    />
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
